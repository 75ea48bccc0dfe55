"""Nothing that is wrong with a test or its settings passes, and the first line says what it is."""

from typing import Any

import pytest
from tests.messages import assert_message

HEAD = "from sagaproof import explore\nfrom shop import *\n"


def explored(body: str, **options: str) -> str:
    given = ", ".join(f"{name}={text}" for name, text in {"systems": "[Shop]", **options}.items())
    lines = "".join(f"    {line}\n" for line in body.split("\n"))
    return HEAD + f"@explore({given})\ndef test_it(world):\n" + lines


def failure(ran: Any) -> str:
    """What the short summary says of the one failed test."""
    line: str = next(line for line in ran.output.splitlines() if line.startswith("FAILED test_"))
    return line.partition(" - ")[2]


@pytest.fixture(autouse=True)
def _whole_lines(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("COLUMNS", "400")


def test_a_body_without_calls_is_incomplete(example: Any) -> None:
    ran = example({"test_it": explored("pass")}).run().came_to(1, failed=1)

    assert failure(ran).startswith("incomplete: ")
    ran.explored(tests=1, clean=0, incomplete=1).reports_incomplete("hosts")


def test_a_campaign_that_was_cut_off_is_incomplete_and_counts_what_is_left(example: Any) -> None:
    ran = example({"test_it": explored("return read_only()", runs="5")}).run("-v").came_to(1, failed=1)

    assert failure(ran).startswith("incomplete: ")
    ran.reports_incomplete("budget", varying=r"\d+").prints_line("covered:", "skipped", varying=r"\d+")


def test_findings_are_kept_when_the_budget_is_used_up(example: Any) -> None:
    ran = example({"test_it": explored("return two_orders()", runs="60")}).run("-v").came_to(1, failed=1)

    assert_message(failure(ran).partition(",")[0], "60 runs", varying=r"\d+")
    ran.says("compensated-is-clean", " gap: ")


def test_a_campaign_without_any_fault_proves_nothing(example: Any) -> None:
    text = explored("return read_only()", exclude="{'shop.*': 'all of it'}")
    ran = example({"test_it": text}).run().came_to(1, failed=1)

    assert failure(ran).startswith("incomplete: ")
    ran.reports_incomplete()


def test_a_saga_that_hangs_is_a_finding(example: Any) -> None:
    ran = (
        example({"test_it": explored("while True: world.direct.shop.list()", faults="0")})
        .run("-v")
        .came_to(1, failed=1)
    )

    ran.says("terminates").prints_line("500 calls")


def test_a_saga_that_is_not_deterministic_is_a_harness_error(example: Any) -> None:
    text = "import itertools\ncount = itertools.count(1)\n" + explored(
        "send('POST', '/orders', {'amount': next(count)})"
    )
    ran = example({"test_it": text}).run().came_to(1, failed=1)

    assert failure(ran).startswith("harness error: not-deterministic: ")
    ran.reports_error("not-deterministic", varying=r"(?<=differ)\b.*")


def test_a_leak_is_a_harness_error_that_names_host_and_place(example: Any) -> None:
    ran = example({"test_it": explored("httpx.get('https://example.com/')")}).run().came_to(1, failed=1)

    assert failure(ran).startswith("harness error: leak: ")
    ran.reports_error("example.com:443")
    ran.says("test_it.py:5", "allow_hosts=['example.com']")


@pytest.mark.parametrize("body", ["{}", "try: {}\nexcept Exception: pass"])
def test_a_faked_host_that_an_unsupported_client_calls_is_distinguished(example: Any, body: str) -> None:
    call = "__import__('http.client').client.HTTPSConnection('shop.test').request('GET', '/orders')"
    ran = example({"test_it": explored(body.format(call))}).run().came_to(1, failed=1)

    assert failure(ran).startswith("harness error: leak: ")
    ran.reports_error("leak", "shop.test")


def test_a_leak_that_the_saga_swallows_is_a_harness_error_too(example: Any) -> None:
    body = "try: httpx.get('https://example.com/')\nexcept Exception: pass\nreturn read_only()"
    ran = example({"test_it": explored(body)}).run().came_to(1, failed=1)

    assert failure(ran).startswith("harness error: leak: ")


CHECK = """
class Fragile:
    slug = "fragile"
    def applies(self, facts): return True
    def judge(self, history):
        if len(history.effects) == 2:
            raise ZeroDivisionError("ouch")
        from sagaproof._checks.protocol import HELD
        return HELD
"""


def test_an_exception_in_a_check_is_a_harness_error_that_keeps_the_findings(example: Any) -> None:
    text = explored("return two_orders()", faults="1", checks="[Fragile()]").replace(HEAD, HEAD + CHECK)
    ran = example({"test_it": text}).run("-v").came_to(1, failed=1)

    error = failure(ran)
    assert_message(error.partition("'")[0], "harness error: ", "fragile")
    plan = error.split("'")[1]
    ran.says("ZeroDivisionError: ouch", f"  replay  pytest 'test_it.py::test_it' --saga-plan={plan}")
    ran.says("compensated-is-clean").prints_line("covered: all", "1 fault", varying=r"\d+")


def test_an_exception_in_applies_is_a_harness_error_too(example: Any) -> None:
    check = CHECK.replace("return True", "raise KeyError('ouch')")
    text = explored("return two_orders()", faults="1", checks="[Fragile()]").replace(HEAD, HEAD + check)
    ran = example({"test_it": text}).run("-v").came_to(1, failed=1)

    assert_message(failure(ran).partition("'")[0], "harness error: ", "fragile")
    ran.prints_line("fragile", "applies()", "KeyError: 'ouch'").says("compensated-is-clean")


def test_a_check_that_returns_a_bool_is_a_harness_error_that_keeps_the_findings(example: Any) -> None:
    check = CHECK.replace("return HELD", "return True")
    text = explored("return two_orders()", faults="1", checks="[Fragile()]").replace(HEAD, HEAD + check)
    ran = example({"test_it": text}).run("-v").came_to(1, failed=1)

    assert_message(failure(ran).partition("'")[0], "harness error: ", "fragile")
    ran.says("compensated-is-clean")
    ran.prints_line("TypeError", "True", "HELD", "NOT_REACHED", "violated(...)", varying=r"\d+")


TWIN = "class Twin(System):\n    name = 'twin'\n    hosts = ('shop.test',)\n"


def test_two_systems_on_one_host_are_a_harness_error(example: Any) -> None:
    text = explored("return read_only()", systems="[Shop, Twin]").replace(HEAD, HEAD + TWIN)
    ran = example({"test_it": text}).run().came_to(1, failed=1)

    assert failure(ran).startswith("harness error: host-clash: ")
    ran.says("shop.test", "'twin'")


@pytest.mark.parametrize(
    ("options", "named"),
    [
        ({"systems": "['bilingg']"}, ["'bilingg'", "'billing'"]),
        ({"systems": "['shop:Shp']"}, ["'shop:Shp'"]),
        ({"systems": "[Shop, Shop]"}, ["'shop'"]),
        ({"systems": "[dict]"}, ["dict", "System"]),
        ({"hosts": "{'shp': 'https://x.test'}"}, ["hosts=", "'shp'"]),
        ({"exclude": "{'shop.lst=503': 'why'}"}, ["exclude=", "'shop.lst'"]),
        ({"skip_checks": "{'reverse-ordr': 'why'}"}, ["'reverse-order'"]),
        ({"skip_checks": "{'reverse-order': ' '}"}, ["reverse-order", "reason"]),
    ],
)
def test_a_wrong_option_is_a_harness_error_with_advice(
    example: Any, options: dict[str, str], named: list[str]
) -> None:
    ran = example({"test_it": explored("return read_only()", **options)}).run().came_to(1, failed=1)

    assert failure(ran).startswith("harness error: usage: ")
    ran.reports_error(*named, varying=r"module .* has no attribute")


@pytest.mark.parametrize(
    ("options", "named"),
    [
        ({"fauls": "2"}, ["'fauls'", "'faults'"]),
        ({"faults": "-1"}, ["faults = -1"]),
        ({"faults": "'2'"}, ["faults = '2'"]),
        ({"statuses": "'some'"}, ["statuses = 'some'"]),
        ({"durations": "['onse']"}, ["'onse'", "'once'"]),
        ({"families": "['outge']"}, ["'outge'", "'outage'"]),
        ({"exclude": "{'shop.list=503': ''}"}, ["'shop.list=503'", "reason"]),
        ({"exclude": "{'shop.list=5003': 'why'}"}, ["'503'"]),
        ({"systems": "'shop'"}, ["systems=", "'shop'", "systems=['shop']"]),
        ({"checks": "['mine']"}, ["checks=", "'mine'"]),
        ({"scripts": "['mine']"}, ["scripts=", "agent="]),
        ({"agent": "Shop", "scripts": "[]"}, ["scripts=", "agent="]),
    ],
)
def test_a_wrong_argument_of_the_decorator_fails_the_collection(
    example: Any, options: dict[str, str], named: list[str]
) -> None:
    ran = example({"test_it": explored("return read_only()", **options)}).run().came_to(2, errors=1)

    ran.says("test_it.py:3").reports_error(*named, varying=r"Input should .*")


@pytest.mark.parametrize("allowed", ["True", "['tmp_path']"])
def test_an_allowed_fixture_is_shared_by_all_runs(example: Any, allowed: str) -> None:
    text = explored("return read_only()", allow_fixtures=allowed).replace("(world)", "(world, tmp_path)")

    example({"test_it": text}).run().came_to(0, passed=1)


def test_a_return_value_that_is_not_a_claim_is_a_harness_error_with_advice(example: Any) -> None:
    ran = example({"test_it": explored("read_only()\nreturn 42")}).run().came_to(1, failed=1)

    assert failure(ran).startswith("harness error: usage: ")
    ran.reports_error("42")


CLAIMS = {
    "raises": ("lambda said: said['status']", "claim= raised KeyError ('status') for {'bad': 1}"),
    "knows no word": ("lambda said: said.get('status')", "claim= returned None for {'bad': 1}"),
    "makes it up": (
        "lambda said: said.get('status', 'x')",
        "claim= translated {'bad': 1} to 'x', which is not an outcome",
    ),
}


def claims(claim: str) -> str:
    body = """
try:
    read_only()
except Exception:
    return {"bad": 1}
return {"status": "completed"}
"""
    return explored(body.strip(), faults="1", claim=claim)


@pytest.mark.parametrize("how", CLAIMS)
@pytest.mark.parametrize("options", [(), ("--saga-workers=2",)])
def test_an_error_under_a_fault_names_its_plan_and_how_to_see_it_again(
    example: Any, how: str, options: tuple[str, ...]
) -> None:
    claim, says = CLAIMS[how]
    project = example({"test_it": claims(claim)})
    plan = "shop.list.1=503"
    ran = project.run(*options).came_to(1, failed=1)

    said = f"harness error: usage: {says} (plan {plan}). "
    ran.says(said, f"  replay  pytest 'test_it.py::test_it' --saga-plan={plan}")
    again = project.run(f"--saga-plan={plan}").came_to(1, failed=1).says(said)
    assert "replay  pytest" not in again.result.stdout.str(), "this is one"


def test_an_assertion_in_claim_is_one_of_the_test(example: Any) -> None:
    head = (
        HEAD
        + """
def words(said):
    assert "bad" not in said, "it was bad"
    return "completed"
"""
    )
    ran = example({"test_it": claims("words").replace(HEAD, head)}).run("-v").came_to(1, failed=1)

    ran.says("user-assertion", "it was bad")
    assert "no-silent-residue" not in ran.result.stdout.str(), "that is about errors of the saga"


def test_explore_with_a_number_says_how_to_name_it(example: Any) -> None:
    text = HEAD + "@explore(2)\ndef test_it(world): pass\n"

    ran = example({"test_it": text}).run().came_to(2, errors=1)

    ran.reports_error("2", "@explore(faults=2)")


def test_explore_on_a_class_says_where_it_belongs(example: Any) -> None:
    text = HEAD + "@explore(faults=2)\nclass TestIt:\n    def test_it(self, world): pass\n"

    example({"test_it": text}).run().came_to(2, errors=1).reports_error("@explore")


@pytest.mark.parametrize(
    ("given", "meant"),
    [("--saga-plna=shop.place.1=503", "--saga-plan"), ("--saga-sharf=1/2", "--saga-shard")],
)
def test_an_option_that_is_misspelt_is_refused_with_the_one_that_was_meant(
    example: Any, given: str, meant: str
) -> None:
    ran = example({"test_it": explored("return read_only()")}).run(given)

    assert ran.result.ret == pytest.ExitCode.USAGE_ERROR
    ran.reports_error(given.partition("=")[0], f"'{meant}'")


def test_an_option_of_a_conftest_may_look_like_ours(example: Any) -> None:
    conftest = """
        def pytest_addoption(parser):
            parser.addoption("--saga-plans")
    """
    files = {"conftest": conftest, "test_it": explored("return read_only()", faults="0")}

    example(files).run("--saga-plans=all").came_to(0, passed=1)
