"""Credentials reach the tools and their undos, and neither the model, the desk, the log nor the terminal."""

import asyncio
import json

import pytest
from tests.messages import raises_message

from sagaproof._cli.journals import format_details, format_summary, read_overview
from sagaproof.saga import (
    AsyncRuntime,
    CallableDesk,
    EffectClass,
    Record,
    Retry,
    Runtime,
    SagaMisuse,
    SqliteJournal,
    Tool,
)

URL = "https://bob:made-up-1@pay.test/v1?api_key=made-up-2"
ARGS = {"user": "bob", "password": "made-up-3", "card_pin": "made-up-4", "token": "tok_visa"}
ONCE = {"retry": Retry(1), "undo_retry": Retry(1)}


def grant(user: str, password: str, card_pin: str, token: str) -> dict[str, str]:  # noqa: ARG001
    return {"id": "gr_1", "client_secret": "made-up-5", "cardPin": "made-up-6", "page_token": "p2"}


def fail(*_args, **_kwargs):
    raise TimeoutError(f"{URL}: 'made-up-3' and 'made-up-4' were not accepted")


def failing(cls, **options):
    return Tool(
        fail,
        effect=EffectClass(cls),
        name="fail",
        schema=Tool(grant, effect="read").schema.model,
        retry=Retry(1),
        **options,
    )


def everything(cases):
    assert cases
    return "\n".join(case.text() + json.dumps(case.to_json()) for case in cases)


@pytest.fixture
def journal(tmp_path):
    with SqliteJournal(tmp_path / "sagas.db") as opened:
        yield opened


@pytest.fixture
def cases():
    return []


@pytest.fixture
def start(journal, cases):
    def start(*tools, **options):
        options = {"desk": CallableDesk(lambda case, _key: cases.append(case)), **options}
        runtime = Runtime(tools, journal=journal, redact=["card_pin"], desk_retry=Retry(1), **options)
        return runtime.start("s", goal=f"call {URL}")

    return start


def printed(journal):
    standing = read_overview(journal.path, "s")
    return format_details(standing) + format_summary(standing) + json.dumps(standing.to_json())


def test_only_the_undo_gets_the_credentials(start, cases, journal):
    steps = []
    undo = lambda step: (steps.append(step), fail())  # noqa: E731
    saga = start(
        Tool(
            grant,
            effect="compensable",
            ref="id",
            undo=undo,
            before=lambda _: {"password": "made-up-7"},
            **ONCE,
        )
    )
    result = saga.call("grant", ARGS, "set-password")
    reused = saga.call("grant", {**ARGS, "user": "eve"}, "set-password")
    ending = saga.give_up(RuntimeError(URL))

    assert (steps[0].args, steps[0].before) == (ARGS, {"password": "made-up-7"})
    assert result.value["client_secret"] == "made-up-5"
    assert (
        result.text
        == 'ok: {"id":"gr_1","client_secret":"<redacted>","cardPin":"<redacted>","page_token":"p2"}'
    )
    for text in (reused.text, ending.cause, everything([*cases, ending.case]), printed(journal)):
        assert "made-up" not in text
    for needed in (
        "set-password: check",
        "gr_1 (key s/set-password)",
        'token="tok_visa"',
        "pay.test",
    ):
        assert needed in cases[0].text()


@pytest.mark.parametrize("cls", [1, 5])
def test_error_of_a_call_is_redacted(start, cls):
    result = start(failing(cls)).call("fail", ARGS)
    assert "https://<redacted>@pay.test/v1?api_key=<redacted>" in result.error
    assert "made-up" not in result.text + result.error


def test_reference_is_shown_whatever_its_name(start):
    saga = start(Tool(lambda: {"token": "h_1"}, name="hold", effect="reversible", ref="token", undo=print))
    assert saga.call("hold").text == 'ok: {"token":"h_1"}'


def test_question_and_refused_call_are_redacted(start, cases, journal):
    tools = (
        Tool(grant, name="ask", effect="irreversible", approval=True),
        Tool(grant, effect="reversible", undo=print),
    )
    saga = start(*tools, Tool(lambda: None, name="mail", effect="irreversible"))
    assert saga.call("ask", ARGS).waits
    assert "made-up" not in printed(journal)
    saga.call("mail")
    saga.call("grant", ARGS)
    saga.finish()
    assert [case.kind for case in cases] == ["approval", "escalation"]
    assert "made-up" not in everything(cases) + printed(journal)


def test_log_is_redacted(start, caplog):
    tool = failing(5, errors=fail, lookup=lambda step: dict(step.args))
    saga = start(tool, desk=CallableDesk(fail))
    saga.call("fail", ARGS)
    saga.finish()
    for part in ("errors=", "Traceback", "lookup returned", "s/case"):
        assert part in caplog.text
    assert "made-up" not in caplog.text


def test_case_that_was_journalled_unredacted_is_redacted_when_it_is_read(start, cases, journal):
    saga = start(failing(5), desk=CallableDesk(fail))
    saga.call("fail", ARGS)
    saga.finish()
    with SqliteJournal(":memory:") as earlier:
        for number, (kind, body) in enumerate(journal.read("s"), start=1):
            earlier.append(
                "s", number, Record(kind, json.loads(json.dumps(body).replace("<redacted>", "made-up-3")))
            )
        Runtime([], journal=earlier, desk=CallableDesk(lambda case, _key: cases.append(case))).recover()
    assert "made-up" not in everything(cases)


def test_async_runtime_takes_names(journal):
    saga = AsyncRuntime([Tool(grant, effect="read")], journal=journal, redact=["card_pin"]).start("s")
    assert "made-up" not in asyncio.run(saga.call("grant", ARGS)).text


@pytest.mark.parametrize("names", ["pin", [""], [1], None])
def test_names_must_be_a_list_of_names(journal, names):
    with raises_message(SagaMisuse, "redact="):
        Runtime([], journal=journal, redact=names)
