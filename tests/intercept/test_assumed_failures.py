"""How a client fails that is not in the table: by evidence, or by assumption."""

import importlib
import sys
from contextlib import suppress
from functools import partial
from unittest import mock

import pytest
import requests
from tests.intercept.support import explored, findings
from tests.messages import assert_message, raises_message

from sagaproof import ToolError, observed, write
from sagaproof._checks.fate.policy import Suspicion
from sagaproof._intercept.failures import assumed, client_of
from sagaproof._intercept.failures.failed_call import FailedCall
from sagaproof._wire.messages import Failure, Response, Target
from sagaproof.errors import UsageError

TARGET = Target.call("crm", "create")
OUTAGE, MISSING = Response(503), Response(404)

SDK = """
class SdkError(Exception):
    def __init__(self, message, status_code=None):
        super().__init__(message)
        self.status_code = status_code

class SdkTimeout(SdkError): ...
class NotFound(SdkError): ...

class Fussy(Exception):
    def __init__(self, report):
        self.summary = report.summary

    def __str__(self):
        return self.summary

def create(): ...
"""


@pytest.fixture
def module(tmp_path, monkeypatch, request):
    """Return a function that imports a module with the given source."""
    name = f"sdk_{abs(hash(request.node.name))}"
    monkeypatch.syspath_prepend(tmp_path)

    def load(source):
        (tmp_path / f"{name}.py").write_text(source)
        importlib.invalidate_caches()
        return importlib.import_module(name)

    yield load
    sys.modules.pop(name, None)


def fail(real, outcome, errors=None):
    return client_of(real, sys._getframe(1)).with_errors(errors).fail(outcome, TARGET, 3)


def form(real, outcome, *lines):
    """Return the form of a failure, given these lines of evidence."""
    client = client_of(real)
    return client.with_errors({client.wrapper.name: list(lines)}).form(FailedCall(outcome, TARGET), {})


def raising(*kinds):
    return [f"raises {kind.__module__}.{kind.__name__}" for kind in kinds]


@pytest.mark.parametrize("outcome", [OUTAGE, MISSING, *Failure])
def test_the_base_error_that_another_test_raises_stands_for_every_failure(module, outcome):
    sdk = module(f"import requests\n{SDK}")
    errors = {f"{sdk.__name__}.create": raising(sdk.SdkError)}
    with pytest.raises(sdk.SdkError) as raised:
        fail(sdk.create, outcome, errors)
    assert raised.value.status_code == getattr(outcome, "status", None)
    assert raised.value.sagaproof_call == 3
    assert not client_of(sdk.create).with_errors(errors).assumed


def test_the_class_whose_name_fits_the_failure_is_chosen(module):
    sdk = module(SDK)
    lines = raising(KeyError, sdk.NotFound, sdk.SdkTimeout, sdk.SdkError)
    assert type(form(sdk.create, Failure.TIMEOUT, *lines).error) is sdk.SdkTimeout
    assert type(form(sdk.create, MISSING, *lines).error) is sdk.NotFound
    assert type(form(sdk.create, OUTAGE, *lines).error) is sdk.SdkError


def test_a_lost_response_is_not_raised_as_a_rejection_or_a_programming_error(module):
    sdk = module(SDK)
    chosen = form(sdk.create, Failure.TIMEOUT, *raising(sdk.NotFound, KeyError, ValueError))
    assert (chosen.basis, type(chosen.error)) == ("assumed", TimeoutError)


def test_a_real_run_outweighs_a_side_effect_but_only_for_its_own_failure(module):
    sdk = module(SDK)
    lines = ["503 returns False", *raising(sdk.SdkError)]
    assert form(sdk.create, Response(500), *lines) == ("known", None, False)
    assert type(form(sdk.create, Failure.REFUSED, *lines).error) is sdk.SdkError


def test_a_wrapper_is_assumed_to_raise_the_errors_of_the_library_that_it_imports(module):
    wrapper = module("def create():\n    import requests\n")
    assert form(wrapper.create, OUTAGE).error.response.status_code == 503
    assert type(form(wrapper.create, Failure.TIMEOUT).error) is requests.ReadTimeout
    assert type(form(wrapper.create, Failure.REFUSED).error) is requests.ConnectionError


def test_an_installed_sdk_is_assumed_to_raise_its_own_error_only_for_a_status(module, monkeypatch):
    monkeypatch.setattr(assumed, "is_installed", lambda _module: True)
    sdk = module(f"import requests\n{SDK}")
    assert type(form(sdk.create, OUTAGE).error) is sdk.SdkError
    assert type(form(sdk.create, Failure.REFUSED).error) is requests.ConnectionError


def test_what_the_caller_catches_is_no_evidence(module):
    sdk = module(SDK)
    with pytest.raises(ToolError), suppress(sdk.SdkError):
        fail(sdk.create, OUTAGE)


def test_a_class_whose_constructor_cannot_be_satisfied_is_still_raised(module):
    sdk = module(SDK)
    error = form(sdk.create, OUTAGE, *raising(sdk.Fussy)).error
    assert str(error) == error.summary == "Service Unavailable"


WRAPPERS = """
import functools, logging, requests

URL = "https://crm.test/"

class CrmError(Exception): ...

def checks():
    requests.post(URL).raise_for_status()

def translates():
    try:
        checks()
    except requests.RequestException as error:
        raise CrmError(str(error)) from error

def compares():
    return requests.post(URL).status_code in (200, 201)

def hands_on():
    return requests.post(URL)

def ignores():
    requests.post(URL)

def tolerates_404(name="kim"):
    if not name:
        raise ValueError(name)
    response = requests.post(URL)
    if response.status_code == 404:
        return None
    if not response.ok:
        raise CrmError(response.text)
    return response.json()["id"]

def reads_first():
    if not requests.get(URL).ok:
        return "absent"
    checks()

def retries():
    for _ in range(2):
        try:
            return checks()
        except requests.RequestException:
            pass
    return {"ok": False}

def quiet(function):
    @functools.wraps(function)
    def call(*args):
        try:
            return function(*args)
        except CrmError:
            return False
    return call

@quiet
def decorated():
    translates()

class Crm:
    def __init__(self):
        self.session = requests.Session()

    def create(self):
        return self._check(self.session.request("POST", URL)).json()

    def _check(self, response):
        if response.status_code >= 500:
            raise CrmError
        response.raise_for_status()
        return response

method = Crm().create

class Contacts:
    def __init__(self, crm: "Crm"):
        self.crm = crm

    def add(self):
        return self.crm.create()

annotated = Contacts(Crm()).add

def logs():
    try:
        checks()
    except Exception:
        logging.exception("not created")

def signs_in_first(sdk):
    checks()
    sdk.create_contact()

def depends(strict):
    if not requests.post(URL).ok and strict:
        raise CrmError
"""
READABLE = ["checks", "translates", "compares", "hands_on", "ignores", "tolerates_404", "reads_first"]


def ending(call):
    try:
        result = call()
    except Exception as error:  # noqa: BLE001
        return type(error)
    return getattr(result, "status_code", result)


@pytest.mark.parametrize("name", [*READABLE, "retries", "decorated", "method", "annotated"])
def test_the_source_gives_the_form_that_running_it_would(module, requests_mock, name):
    wrapper = getattr(module(WRAPPERS), name)
    requests_mock.get("https://crm.test/")
    for outcome in (OUTAGE, MISSING, Failure.TIMEOUT):
        real = (
            {"exc": requests.ReadTimeout} if outcome is Failure.TIMEOUT else {"status_code": outcome.status}
        )
        requests_mock.post("https://crm.test/", **real)
        assert ending(partial(fail, wrapper, outcome)) == ending(wrapper)
        assert form(wrapper, outcome).basis == "known"
    assert not client_of(wrapper).assumed


def test_what_the_source_leaves_open_is_not_known(module):
    crm = module(WRAPPERS)
    assert form(crm.logs, OUTAGE) == ("partial", None, None)
    assert form(crm.signs_in_first, OUTAGE).basis == "likely"
    chosen = form(crm.depends, OUTAGE)
    assert (chosen.basis, type(chosen.error)) == ("likely", crm.CrmError)


def test_no_code_of_a_mocked_function_is_run(module):
    crm, ran = module(WRAPPERS), set()
    previous = sys.getprofile()
    sys.setprofile(lambda frame, *_: ran.add(frame.f_code.co_filename))
    try:
        for name in (*READABLE, "decorated", "method", "logs"):
            ending(partial(fail, getattr(crm, name), OUTAGE))
    finally:
        sys.setprofile(previous)
    assert ran
    assert crm.__file__ not in ran


SHOP = """
class DepotError(Exception): ...

def is_final(problem):
    return problem.is_final

def ship(depot, hold):
    depot.ship(hold)

def order(depot):
    hold = depot.hold("mug")["id"]
    try:
        ship(depot, hold)
    except HANDLER
        raise
"""


def explored_order(shop, errors=None, **options):
    writes = [write("hold", undo="release"), write("ship", effect="irreversible")]

    def test():
        shop.order(mock.Mock(**{"hold.return_value": {"id": "hold_1"}}))

    return explored(
        test, saga=shop.order, systems=[observed("mock:depot", writes=writes, errors=errors)], **options
    )


@pytest.mark.parametrize(
    "handler",
    [
        "DepotError:\n        depot.release(hold)",
        "Exception as error:\n        if error.is_final: depot.release(hold)",
        "Exception as error:\n        if is_final(error): depot.release(hold)",
        "Exception as error:\n        if isinstance(error, DepotError): depot.release(hold)",
    ],
)
def test_a_verdict_that_depends_on_an_assumed_class_is_a_warning(module, handler):
    campaign = explored_order(module(SHOP.replace("HANDLER", handler)), level="basic")
    assert not findings(campaign)
    assert not [notice for notice in campaign.notices if notice.fails]
    assert {caveat.operation for caveat in campaign.warnings if isinstance(caveat, Suspicion)} == {
        "depot.ship"
    }
    subjects = [(notice.kind, notice.subject) for notice in campaign.notices]
    assert subjects.count(("note", "depot")) == subjects.count(("unchecked", "assumed failures")) == 1


def test_a_handler_that_an_assumed_class_misses_does_not_make_strict_incomplete(module):
    campaign = explored_order(module(SHOP.replace("HANDLER", "DepotError:\n        depot.release(hold)")))
    assert not [notice for notice in campaign.notices if notice.fails]


@pytest.mark.parametrize("caught", ["Exception", "KeyboardInterrupt", "DepotError"])
def test_a_verdict_that_does_not_or_that_has_evidence_is_a_problem(module, caught):
    shop = module(SHOP.replace("HANDLER", f"{caught}:"))
    errors = {f"{shop.__name__}.depot.ship": raising(shop.DepotError)} if caught == "DepotError" else None
    assert "no-silent-residue depot.ship.1=422" in findings(
        explored_order(shop, errors, families=["rejection"])
    )


@pytest.mark.parametrize("line", ["503 returns open()", "returns False", "fails", KeyError])
def test_an_invalid_line_of_evidence_is_a_usage_error(line):
    with pytest.raises(UsageError, match="errors="):
        observed("mock:crm", errors={"crm.create": [line]})


def test_declared_errors_replace_the_guess(module):
    sdk = module(SDK)
    errors = {"status": lambda status: sdk.SdkError("no", status), "timeout": sdk.SdkTimeout}
    with pytest.raises(sdk.SdkTimeout):
        fail(sdk, Failure.TIMEOUT, errors)
    with pytest.raises(sdk.SdkError, match="no"):
        fail(sdk, OUTAGE, errors)
    with pytest.raises(KeyError, match="503"):
        fail(sdk, OUTAGE, KeyError)
    assert_message(client_of(sdk).assumed, "ToolError", "TimeoutError", varying=r"sdk_\d+")
    assert_message(client_of(sdk).with_errors(errors).assumed, "ConnectionRefusedError", varying=r"sdk_\d+")
    assert not client_of(sdk).with_errors({**errors, "connection": OSError}).assumed


@pytest.mark.parametrize("errors", [{"timeouts": TimeoutError}, {"timeout": TimeoutError()}, "ApiError"])
def test_invalid_declared_errors_are_a_usage_error(errors):
    with raises_message(UsageError, "errors="):
        observed(requests, errors=errors)
