"""The machine varies names, addresses and texts with values from Faker."""

import os
import subprocess
import sys

import pytest
from hypothesis import settings

from sagaproof import AgentMachine, Script, ToolCall
from sagaproof._machine.arguments import Arguments
from sagaproof._machine.known_values import KnownValues, Label
from sagaproof._machine.schemas import ArgumentSchema


def argument(name, **schema):
    described = ArgumentSchema({"type": "string", **schema}, {})
    return Arguments({}, (), KnownValues()).argument(Label(name, "tool"), described)


@pytest.mark.parametrize("name", ["name", "firstName", "surname", "address", "street", "city", "reply_text"])
def test_one_value_is_ascii_and_one_is_not(name):
    assert [value.isascii() for value in argument(name).realistic] == [True, False]


@pytest.mark.parametrize("name", ["to", "customer_email", "email_address"])
def test_an_email_is_in_a_reserved_domain(name):
    (email,) = argument(name).realistic
    assert email.partition("@")[2] in {"example.com", "example.net", "example.org"}


@pytest.mark.parametrize(
    ("name", "schema"),
    [
        ("file_name", {}),
        ("message_id", {}),
        ("_", {}),
        ("reason", {"enum": ["fraud"]}),
        ("note", {"type": "integer"}),
        ("text", {"maxLength": 1}),
    ],
)
def test_other_arguments_get_none(name, schema):
    assert argument(name, **schema).realistic == ()


def test_the_plausible_values_do_not_depend_on_faker():
    assert argument("text").values == ("text", "nobody")
    assert argument("to").values == ("kim@example.test", "nobody")


def test_another_process_imports_faker_late_and_gets_the_same_values():
    names = ["text", "to", "address", "name"]
    code = (
        "import sys; from sagaproof._machine.realistic_values import realistic_values as values;"
        f"assert 'faker' not in sys.modules; print(ascii([values(name, '') for name in {names}]))"
    )
    env = {**os.environ, "PYTHONHASHSEED": "7"}
    printed = subprocess.check_output([sys.executable, "-c", code], env=env, text=True)
    assert printed.strip() == ascii([argument(name).realistic for name in names])


def test_a_machine_sends_them():
    texts = set()

    class Mailer:
        def __init__(self, world):
            self.world = world

        def call(self, _tool, args, call_id):
            texts.add(args["text"])
            self.world.direct.mail.send(to="kim@acme.test", subject=call_id, body=args["text"])

        def finish(self):
            return "completed"

        give_up = finish

    class Machine(AgentMachine):
        agent = Mailer
        scripts = (Script("one", (ToolCall("reply", {"text": "Hello"}, "c1"),)),)
        options = {"level": "basic", "faults": 0}  # noqa: RUF012
        call_after_end = None
        accept = {"duplicate-write": "it sends no key"}  # noqa: RUF012

    Machine.run(settings(max_examples=100, database=None, derandomize=True))
    assert texts >= {"Hello", *argument("text").realistic}
