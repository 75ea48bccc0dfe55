"""The exceptions that are assumed for a client that is not in the table."""

import importlib
import sys
from contextlib import nullcontext, suppress

import pytest
import requests
from tests.messages import assert_message, raises_message

from sagaproof import ToolError, observed
from sagaproof._intercept.failures import assumed, client_of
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
    client_of(real, sys._getframe(1)).with_errors(errors).fail(outcome, TARGET, 3)


def caught(real, outcome, handled):
    try:
        fail(real, outcome)
    except handled as error:
        return error


@pytest.mark.parametrize("outcome", [OUTAGE, MISSING, *Failure])
def test_code_that_catches_the_base_error_of_the_sdk_catches_every_failure(module, outcome):
    sdk = module(f"import requests\n{SDK}")
    error = caught(sdk.create, outcome, sdk.SdkError)
    assert error.status_code == getattr(outcome, "status", None)
    assert error.sagaproof_call == 3


def test_the_class_whose_name_fits_the_failure_is_chosen(module):
    sdk = module(SDK)
    handled = (KeyError, sdk.NotFound, sdk.SdkTimeout, sdk.SdkError)
    assert type(caught(sdk, Failure.TIMEOUT, handled)) is sdk.SdkTimeout
    assert type(caught(sdk, MISSING, handled)) is sdk.NotFound
    assert type(caught(sdk, OUTAGE, handled)) is sdk.SdkError


def test_a_lost_response_is_not_raised_as_a_rejection_or_a_programming_error(module):
    sdk = module(SDK)
    with pytest.raises(TimeoutError):
        caught(sdk.create, Failure.TIMEOUT, (sdk.NotFound, KeyError, ValueError))


def test_a_wrapper_raises_the_errors_of_the_library_that_it_imports(module):
    wrapper = module("def create():\n    import requests\n")
    assert caught(wrapper.create, OUTAGE, requests.RequestException).response.status_code == 503
    with pytest.raises(requests.ReadTimeout):
        caught(wrapper.create, Failure.TIMEOUT, requests.HTTPError)
    with pytest.raises(requests.ConnectionError):
        fail(wrapper.create, Failure.REFUSED)


@pytest.mark.parametrize("is_installed", [True, False])
def test_an_error_of_an_sdk_that_needs_a_status_is_no_connection_failure(module, monkeypatch, is_installed):
    monkeypatch.setattr(assumed, "is_foreign", lambda _file: is_installed)
    sdk = module(f"import requests\n{SDK.replace('status_code=None', 'status_code')}")

    assert type(caught(sdk.create, OUTAGE, sdk.SdkError)) is sdk.SdkError
    with pytest.raises(requests.ConnectionError) if is_installed else nullcontext():
        assert type(caught(sdk.create, Failure.REFUSED, sdk.SdkError)) is sdk.SdkError


def test_an_unrelated_clause_is_used_if_nothing_else_is_known():
    class GatewayTrouble(Exception): ...

    assert isinstance(caught(None, OUTAGE, GatewayTrouble), GatewayTrouble)
    assert isinstance(caught(None, Failure.TIMEOUT, requests.RequestException), requests.ReadTimeout)


def test_clauses_of_outer_frames_and_suppress_count(module):
    sdk = module(SDK)
    reached = []
    with suppress(sdk.SdkError):
        caught(sdk.create, OUTAGE, KeyError)
        reached.append("after the failure")
    assert not reached


def test_a_class_whose_constructor_cannot_be_satisfied_is_still_raised(module):
    sdk = module(SDK)
    error = caught(sdk.create, OUTAGE, sdk.Fussy)
    assert str(error) == error.summary == "Service Unavailable"


def test_code_that_catches_tool_error_gets_the_defaults(module):
    wrapper = module("import requests\ndef create(): ...")
    assert caught(wrapper.create, OUTAGE, (ToolError, TimeoutError)).status == 503
    assert type(caught(wrapper.create, Failure.TIMEOUT, (ToolError, TimeoutError))) is TimeoutError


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
