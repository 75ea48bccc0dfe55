"""Reports hide payment and identity details, show ordinary ids, and have no raw control characters.

All values are made up.
"""

import json
import re
import shlex
from typing import Any

import pytest

from sagaproof._report.html.page import as_html
from sagaproof._report.json_file import as_json, from_json
from sagaproof._report.redactor import Redactor
from sagaproof._report.schema import Report
from sagaproof._report.text.console import as_text
from sagaproof._report.text.junit import as_junit
from sagaproof._report.text.markdown import as_markdown

FORMS = (
    *("--saga-report=out", "--saga-junit=out/junit.xml", "--saga-markdown=out/summary.md"),
    *("--saga-write-baseline=out/known.toml", "--junitxml=out/pytest.xml"),
)
CARD = "5105105105105100"
IBAN = "GB82WEST12345698765432"
ORDER = "4012888888881881"  # passes the checksum of a card


def outputs(ran: Any) -> dict[str, str]:
    files = {file.name: file.read_bytes().decode() for file in (ran.folder / "out").iterdir()}
    return files | {"console": ran.output + ran.errors}


def lines_with(pattern: str, texts: dict[str, str]) -> list[tuple[str, str]]:
    """Return the places that match, with a few characters around each."""
    return [
        (name, one) for name, text in texts.items() for one in re.findall(f".{{0,60}}(?:{pattern})", text)
    ]


MOCKED = f"""
    import logging, pytest
    from dataclasses import dataclass
    from unittest.mock import Mock
    from sagaproof import explore, observed, write

    @dataclass
    class Card:
        holder: str
        number: str

    def enrol(bank, vault, pin=7301, cvc="617"):
        try:
            bank.open_account(
                order_id="{ORDER}", shipping="express", pinned="top-3", mapping="m-4410", key="o-88213",
                taxId="77-3019245", passport={{"number": "X7730191"}}, oneTimePassword="730192",
                accountNumber=73019300, documents=[{{"type": "ssn", "value": "730194000"}}],
                card=Card("kim", "7301950000000001"), limits={{"{IBAN}": 5}}, cvv2="618",
            )
            vault["kim"] = {{"pin": "7302", "otp": 730196}}
            bank.store("kim", pin, cvc, "{CARD}")
            bank.set_pin("kim", "7303")
            bank.confirm("o-1")
        except Exception as error:
            print("declined 5105 1051 0510 5100 with", pin)
            logging.error("{ORDER}: 730192 and 730194000 failed; the PIN is 7304, CVC 619")
            raise RuntimeError(f"{{'x' * 50}} 7301-9500-0000-0001 for 773019245, {{pin}}") from error

    WRITES = [write("open_account", undo="close"), write("store", undo="drop")]
    WRITES += [write("set_pin"), write("confirm")]

    @pytest.fixture
    def vault():
        return {{}}

    @explore(saga=enrol, systems=[observed("bank", writes=WRITES)], state=lambda vault: vault)
    def test_it(vault):
        bank = Mock(**{{"open_account.return_value": {{"id": "ch_1"}}, "store.return_value": "st_1"}})
        enrol(bank, vault)
"""


@pytest.mark.parametrize("workers", [1, 2])
def test_details_in_the_calls_of_a_mock_are_hidden_and_ids_are_shown(example: Any, workers: int) -> None:
    made = example({"test_it": MOCKED})

    ran = made.run("-vv", f"--saga-workers={workers}", *FORMS).came_to(1, failed=1)

    texts = outputs(ran)
    hidden = rf"(?<![\w.])X?7?7-?30[1-4]\d*\b|(?<![\w.])730[1-4]|5105|{IBAN[4:]}"
    hidden += r"|(?<![\w.#:-])61[789]\b(?![.%]| runs)"
    assert lines_with(hidden, texts) == []
    for shown in (ORDER, "express", "top-3", "m-4410", "o-88213", "ch_1"):
        assert shown in texts["report.json"]
    problem = json.loads(texts["report.json"])["scenarios"][0]["problems"][0]
    replayed = made.run(*shlex.split(problem["example"]["replay"])[1:]).says(problem["id"])
    assert lines_with(hidden, {"replay": replayed.says("declined <redacted> with <redacted>").output}) == []


OVER_HTTP = f"""
    import sqlite3
    from contextlib import closing
    import httpx, pytest, respx
    from sagaproof import database, explore, observed, rest, write

    def pay(path):
        with closing(sqlite3.connect(path, isolation_level=None)) as db:
            db.execute("INSERT INTO people VALUES ('730-19-1000', 7301920, 'kim')")
            db.execute("UPDATE cards SET number = '7301940000000002'")
        form = {{"card[number]": "7301950000000001", "card[cvc]": "617", "order": "{ORDER}"}}
        httpx.post("https://bank.test/charges?otp=730196", data=form, timeout=5).raise_for_status()
        httpx.post("https://bank.test/accounts/{IBAN}/holds", json={{}}, timeout=5).raise_for_status()
        httpx.post("https://bank.test/cards/{CARD}/uses", json={{}}, timeout=5).raise_for_status()

    @pytest.fixture
    def path(tmp_path):
        with closing(sqlite3.connect(tmp_path / "db")) as db:
            db.executescript('''
                CREATE TABLE people (ssn TEXT PRIMARY KEY, account_no, name);
                CREATE TABLE cards (id INTEGER PRIMARY KEY, number TEXT);
                INSERT INTO cards VALUES (1, '7301930000000003');
            ''')
        return tmp_path / "db"

    @explore(saga=pay, systems=[rest("https://bank.test"), database(fixture="path")])
    def test_fake(path):
        pay(path)

    ROUTES = ["/charges", "/accounts/{IBAN}/holds", "/cards/{{card}}/uses"]
    BANK = observed("https://bank.test", writes=[write(f"POST {{route}}") for route in ROUTES])

    @explore(saga=pay, systems=[BANK, database(fixture="path")])
    def test_observed(path):
        with respx.mock as server:
            server.post(host="bank.test").respond(201, json={{}})
            pay(path)
"""


@pytest.mark.parametrize("test", ["test_fake", "test_observed"])
def test_details_in_forms_urls_and_rows_are_hidden(example: Any, test: str) -> None:
    ran = example({"test_it": OVER_HTTP}).run("-vv", "-k", test, *FORMS).came_to(1, failed=1, deselected=1)

    texts = outputs(ran)
    assert lines_with(rf"(?<![\w.])730-?19|{CARD}|(?i:{IBAN[4:]})", texts) == []
    assert ORDER in texts["report.json"]
    assert json.loads(texts["report.json"])["scenarios"][0]["status"] == "findings"


MACHINE = """
    import hypothesis
    from hypothesis.stateful import invariant
    from sagaproof import AgentMachine

    class Dispatcher:
        def __init__(self, world):
            self.billing = world.direct.billing

        def call(self, tool, args, call_id):
            print("paying", args["iban"])
            return self.billing.issue_credit(customer="cus_7", amount=5, reason=f"to {args['iban']}")

        give_up = finish = lambda self: "completed"

    class Machine(AgentMachine):
        agent = Dispatcher
        tools = {"pay": {"iban": ["XX007301920"], "pin": [730193]}}
        options = {"level": "basic"}
        set_up = staticmethod(lambda world: world.billing.add_customer("cus_7"))

    class WithInvariant(Machine):
        @invariant()
        def pays_nothing(self):
            assert not self.world.billing.credits.rows

    TestProblem, TestInvariant = Machine.TestCase, WithInvariant.TestCase
    TestProblem.settings = TestInvariant.settings = hypothesis.settings(
        max_examples=5, stateful_step_count=3, derandomize=True
    )
"""


@pytest.mark.parametrize("test", ["TestProblem", "TestInvariant"])
def test_a_machine_hides_details_in_its_tests_and_in_the_output_of_hypothesis(
    example: Any, test: str
) -> None:
    ran = example({"test_it": MACHINE}).run("-vv", f"test_it.py::{test}", *FORMS).came_to(1, failed=1)

    texts = outputs(ran)
    assert "machines.json" in texts
    assert "<redacted>" in texts["console"]
    assert lines_with(r"(?<![\d.])0*73019[23]", texts) == []


def test_the_traceback_of_an_explored_test_hides_details(example: Any) -> None:
    source = f"""
        from sagaproof import explore

        def pay(card_number, password):
            raise ValueError(f"cannot charge {{card_number}}")

        @explore(saga=pay)
        def test_it():
            pay("{CARD}"[::1], "made-up".upper())
    """

    ran = example({"test_it": source}).run("-vv").came_to(1, failed=1)

    ran.says("cannot charge <redacted>").does_not_say(CARD, "MADE-UP")


def test_calls_that_differ_only_in_a_detail_are_no_duplicates(example: Any) -> None:
    source = """
        from unittest.mock import Mock
        from sagaproof import explore, observed, write

        def pay(bank):
            for account in ("7301920001", "7301920002"):
                bank.transfer(**{FIELD: account, "amount": 7301920001})

        @explore(saga=pay, systems=[observed("bank", writes=[write("transfer", undo="recall")])])
        def test_it():
            bank = Mock()
            pay(bank)
    """
    verdicts = []
    for field in ("account_number", "payee"):
        ran = example({f"test_{field}": source.replace("FIELD", repr(field))}).run(
            f"test_{field}.py", *FORMS[:1]
        )
        (found,) = json.loads(ran.text("out/report.json"))["scenarios"]
        verdicts.append(
            (found["status"], found["runs"], [(one["id"], one["plan"]) for one in found["problems"]])
        )

    assert verdicts[0] == verdicts[1]
    assert verdicts[0][0] == "findings"


@pytest.mark.parametrize(
    ("template", "value"),
    [
        ("card%5Bnumber%5D={}&amount=900", "7301950000000001"),
        ("/verify?otpCode={}&order=100234", "730196"),
        ("{{'card': {{'number': '{}'}}}}", "7301950000000001"),
        ("Card(holder='kim', number='{}')", "7301950000000001"),
        ('state["pins"]["kim"] is "{}"', "7301"),
        ('{{"cvv2": "{}"}}', "617"),
        ("<SSN>{}</SSN>", "730191000"),
        ("no such person: {}.", "730-19-1000"),
        ("Your verification code is {}.", "730196"),
        ("wrong PIN {} for ord-7301", "7301"),
        ("paid to {} at noon", "GB82 WEST 1234 5698 7654 32"),
        ("account_id={}", IBAN),
        ("declined: {}", "3782 822463 10005"),
        ("declined: {}", CARD),
    ],
)
def test_a_detail_in_a_text_is_hidden_and_nothing_else(template: str, value: str) -> None:
    assert Redactor(()).text(template.format(value)) == template.format("<redacted>")


@pytest.mark.parametrize(
    "text",
    [
        f"order {ORDER} and /orders/{ORDER} and ord_{ORDER}",
        "5105105105105101 at 1767603600000 took 0.5105105105105100 s",
        "shipping 1200, mapping 4410, pinned=2026, spin 1234",
        "bank.send_otp.1=503 at app/pin.py:1204",
        "card_id=100234567890 account_id=100234567890 error code 100234 card_last4=5100",
    ],
)
def test_an_ordinary_text_is_shown(text: str) -> None:
    assert Redactor(()).text(text) == text


def test_ordinary_fields_are_shown() -> None:
    fields = {
        "pin": True,
        "tax_id": "txi_1",
        "card": "visa",
        "otp_status": "sent",
        "pin_id": "1234",
        "iban": None,
    }
    assert Redactor(()).data(fields) is fields


CONTROLS = "a\x00\x1b[2J\x9b\u202e\x7f\rb"
RAW = r"[\x00-\x09\x0b-\x1f\x7f-\x9f\u202e\ud800-\udfff]"


def test_no_output_of_a_run_has_a_raw_control_character(example: Any) -> None:
    source = f"""
        import logging
        from unittest.mock import Mock
        from sagaproof import explore, observed, write

        ODD = {CONTROLS + chr(0xD800)!a}

        def pay(bank):
            try:
                bank.hold(ODD, **{{ODD: [ODD]}})
                bank.book(note=ODD)
            except Exception:
                print(ODD[:-1])
                logging.error(ODD[:-1])
                bank.page(ODD)
                raise RuntimeError(ODD) from None

        WRITES = [write("hold", undo="release"), write("book"), write("page", alert=True)]

        @explore(saga=pay, systems=[observed("bank", writes=WRITES, key="key")], level="strict", faults=1)
        def test_it():
            bank = Mock(**{{"hold.return_value": {{"id": ODD}}}})
            pay(bank)
    """
    made = example({"test_it": source})

    ran = made.run("-vv", *FORMS).came_to(1, failed=1)
    replayed = made.run("--saga-plan=bank.book.1=422")

    texts = outputs(ran) | {"replay": replayed.output}
    assert lines_with(RAW, texts) == []
    assert r"a\x00\x1b[2J" in texts["report.html"]
    assert r"a\x00\x1b[2J" in texts["replay"]


@pytest.mark.parametrize("render", [as_json, as_html, as_junit, as_markdown, as_text])
def test_a_stored_report_is_written_without_raw_control_characters(render: Any) -> None:
    report = from_json(as_json(Report(problems=(CONTROLS,))))

    assert report.problems == (CONTROLS,)
    assert re.findall(RAW, render(report)) == []
