"""The five kinds of service, each as a thin adapter with the methods that `Saga` calls.

An adapter is built for each run. `systems` declares it, and `supports` says which cases can be written on it.
"""

import json
import sqlite3
from contextlib import closing, contextmanager, nullcontext
from typing import ClassVar

import httpx
import respx
from tests.enumerated.sagas import (
    ACCOUNTS,
    ASSIGNED,
    COUNTERS,
    INITIAL_STATUS,
    OPPOSITE,
    OTHER,
    STATUSES,
    InDoubt,
    Refused,
    has_other_status,
    is_foreign,
)
from tests.enumerated.simulation import Traits

from sagaproof import ToolError, database, observed, rest, write
from sagaproof.machine import OtherWrite

TICKET = "9104"
MAIL = {"to": "ada@example.com", "subject": "Your ticket", "body": "Done."}
MARKING_STYLES = ("stopping", "review", "wrong-value")
HTTP = httpx.Client(timeout=5)


@contextmanager
def plain_errors():
    try:
        yield
    except (ToolError, httpx.HTTPStatusError, sqlite3.OperationalError) as error:
        raise Refused(str(error)) from error  # no fault here has a 5xx status
    except (TimeoutError, httpx.TimeoutException) as error:
        raise InDoubt(str(error)) from error


@plain_errors()
def direct(operation, **arguments):
    return operation(**arguments)


@plain_errors()
def request(method, url, body=None, **options):
    response = HTTP.request(method, url, json=body, **options).raise_for_status()
    return response.json() if response.content else None


class Service:
    traits = Traits()
    installed = nullcontext

    @staticmethod
    def other_write(_step):
        """The turn of a script for another writer's step, or `None` if `write_as_another` makes it."""


class Fake(Service):
    """The bundled CRM, billing and mail. A debit is a payment, and a credit to an account is a credit."""

    traits = Traits(has_receipts=True)
    ORDER_STATUSES: ClassVar = {"open": "pending", "pending": "confirmed", "failed": "cancelled"}

    @staticmethod
    def systems(_case):
        return ["crm", "billing", "mail"]

    @staticmethod
    def supports(case):
        statuses = [step for step in case.steps if step in STATUSES]
        if any(map(is_foreign, case.steps)) and case.form == "function":
            return False
        if case.style in MARKING_STYLES:
            return "solved" not in statuses  # it stands in for the mark
        if case.style == "failed":
            return set(statuses) == {"pending"} and ASSIGNED not in case.steps
        if case.style in {"parts", "too-little", "other-account"}:
            return "credit" not in case.steps  # a credit is reversed as a whole
        return case.style not in {"negated", "twice", "refused-too"}

    @staticmethod
    def other_write(step):
        if step == ASSIGNED:
            return OtherWrite("crm.assign_ticket", {"ticket_id": TICKET, "assignee": "kim"})
        return OtherWrite("crm.set_ticket_status", {"ticket_id": TICKET, "status": step.removeprefix(OTHER)})

    def __init__(self, world, case):
        self.crm, self.billing, self.mail = world.direct.crm, world.direct.billing, world.direct.mail
        self.is_order = case.style == "failed"  # no status of a ticket names a failure
        self.older_payment = None
        world.crm.add_contact("con_1", name="Ada", email=MAIL["to"])
        world.crm.add_ticket(TICKET, contact="con_1", subject="Lamp", status=INITIAL_STATUS)
        if self.is_order:
            world.crm.add_order("4921", total="10.00", contact="con_1", status="pending")
        if COUNTERS.keys() & case.steps:
            for account in ACCOUNTS:
                world.billing.add_customer(account, name=account, email=f"{account}@example.com")
        if case.style == "other-account":
            self.older_payment = world.billing.add_payment(customer=ACCOUNTS[-1])["id"]

    def get_status(self):
        if self.is_order:
            return direct(self.crm.get_order, order_id="4921")["status"]
        return direct(self.crm.get_ticket, ticket_id=TICKET)["status"]

    def set_status(self, status):
        if self.is_order:
            direct(self.crm.set_order_status, order_id="4921", status=self.ORDER_STATUSES[status])
        else:
            status = status if status in STATUSES else "solved"
            direct(self.crm.set_ticket_status, ticket_id=TICKET, status=status)

    def create(self, kind, text):
        if kind == "draft":
            return direct(self.mail.create_draft, **MAIL)["id"]
        return direct(self.crm.add_note, ticket_id=TICKET, text=text)["id"]

    def delete(self, kind, ref, **_extras):
        if kind == "draft":
            direct(self.mail.delete_draft, draft_id=ref)
        else:
            direct(self.crm.delete_note, note_id=ref)

    def move(self, method, account, amount, receipt=None, **extras):
        extras.pop("timeout", None)
        if receipt is None:
            operation = self.billing.charge if method == "debit" else self.billing.issue_credit
            return direct(operation, customer=account, amount=amount, **extras)["id"]
        if method == "debit":
            return direct(self.billing.reverse_credit, credit_id=receipt, **extras)
        payment = self.older_payment or receipt
        return direct(self.billing.refund_payment, payment_id=payment, amount=amount, **extras)

    def send(self):
        direct(self.mail.send, **MAIL)


class Http(Service):
    """The routes that `rest()` and the respx mock share."""

    url = ticket = None

    def get_status(self):
        return request("GET", f"{self.url}/tickets/{self.ticket}")["status"]

    def set_status(self, status):
        request("PATCH", f"{self.url}/tickets/{self.ticket}", {"status": status})

    def create(self, kind, text):
        return request("POST", f"{self.url}/{kind}s", {"text": text})["id"]

    def delete(self, kind, ref, timeout=5, **extras):
        request("DELETE", f"{self.url}/{kind}s/{ref}", params=extras, timeout=timeout)

    def send(self):
        request("POST", f"{self.url}/emails", MAIL)


class Rest(Http):
    """`rest()` has no balances, so an amount is an object that is refunded by its id."""

    traits = Traits(has_receipts=True)
    url = "https://api.shop.test"
    SHOP = rest(url, name="shop")

    @classmethod
    def systems(cls, _case):
        return [cls.SHOP]

    @staticmethod
    def supports(case):
        return case.style not in {"negated", "refused-too"} and not any(map(is_foreign, case.steps))

    def __init__(self, world, case):
        self.ticket = world.shop.add("tickets", status=INITIAL_STATUS)["id"]
        self.older = {}
        if case.style == "other-account":
            for collection in ("charges", "credits"):
                self.older[collection] = world.shop.add(collection, account=ACCOUNTS[-1], amount=900)["id"]

    def move(self, method, account, amount, receipt=None, timeout=5, **extras):
        collection = "charges" if (method == "debit") == (receipt is None) else "credits"
        if receipt is None:
            body = {"account": account, "amount": amount, **extras}
            return request("POST", f"{self.url}/{collection}", body)["id"]
        url = f"{self.url}/{collection}/{self.older.get(collection, receipt)}/refund"
        return request("POST", url, {"amount": amount, **extras}, timeout=timeout)


class Shop:
    """A user's own stateful mock. It is observed as an object, and also answers for respx."""

    def __init__(self):
        self.ticket = {"id": TICKET, "status": INITIAL_STATUS, "assignee": "ada"}
        self.balances = dict.fromkeys(ACCOUNTS, 1000)
        self.objects, self.last_id = set(), 0

    def get_ticket(self, ticket):
        return {**self.ticket, "id": ticket}

    def set_status(self, ticket, status):
        self.ticket["status"] = status
        return {**self.ticket, "id": ticket}

    def create_note(self, text):
        return self._add("note", text)

    def create_draft(self, text):
        return self._add("draft", text)

    def delete_note(self, note, reason=None, timeout=None):  # noqa: ARG002
        self.objects.remove(note)

    def delete_draft(self, draft, reason=None, timeout=None):  # noqa: ARG002
        self.objects.remove(draft)

    def debit(self, account, amount, reference=None, reason=None, timeout=None):  # noqa: ARG002
        self.balances[account] -= amount

    def credit(self, account, amount, reason=None, timeout=None):  # noqa: ARG002
        self.balances[account] += amount

    def send_mail(self, to):
        return self._add("mail", to)

    def _add(self, kind, text):
        self.last_id += 1
        self.objects.add(ref := f"{kind}_{self.last_id}")
        return {"id": ref, "text": text}


class Mocked(Service):
    """A mock shows another writer only in its responses, so only the one of the assignee is written here."""

    shop = None

    @staticmethod
    def supports(case):
        return not has_other_status(case.steps)

    @staticmethod
    def counters(case):
        """Map each method that a step of the case uses for an amount to the method of its undo."""
        methods = sorted({COUNTERS[step][0] for step in case.steps if step in COUNTERS})
        return {method: method if case.style == "negated" else OPPOSITE[method] for method in methods}

    def write_as_another(self, _step):
        self.shop.ticket["assignee"] = "kim"


class Object(Mocked):
    @classmethod
    def systems(cls, case):
        writes = [
            write("set_status", undo="set_status", ref="ticket", by="ticket", idempotent=True),
            write("create_note", undo="delete_note"),
            write("create_draft", undo="delete_draft"),
            write("send_mail", effect="irreversible"),
            *(write(method, undo=undo) for method, undo in cls.counters(case).items()),
        ]
        errors = {"status": Refused, "connection": Refused, "timeout": InDoubt}
        return [observed(Shop, writes=writes, reads=["get_ticket"], errors=errors)]

    def __init__(self, _world, _case):
        self.shop = Shop()

    def get_status(self):
        return self.shop.get_ticket(TICKET)["status"]

    def set_status(self, status):
        self.shop.set_status(TICKET, status)

    def create(self, kind, text):
        return getattr(self.shop, f"create_{kind}")(text)["id"]

    def delete(self, kind, ref, **extras):
        getattr(self.shop, f"delete_{kind}")(ref, **extras)

    def move(self, method, account, amount, _receipt=None, **extras):
        getattr(self.shop, method)(account, amount, **extras)

    def send(self):
        self.shop.send_mail(MAIL["to"])


class Respx(Mocked, Http):
    url, ticket = "https://shop.test", TICKET

    @classmethod
    def systems(cls, case):
        account = "POST /accounts/{account}/"
        writes = [
            write("PATCH /tickets/{ticket}", undo="PATCH /tickets/{ticket}", idempotent=True),
            write("POST /notes", undo="DELETE /notes/{note}"),
            write("POST /drafts", undo="DELETE /drafts/{draft}"),
            write("POST /emails", effect="irreversible"),
            *(write(account + method, undo=account + undo) for method, undo in cls.counters(case).items()),
        ]
        return [observed(cls.url, name="shop", writes=writes)]

    @classmethod
    @contextmanager
    def installed(cls):
        with respx.mock(assert_all_called=False) as router:
            router.route(host="shop.test").mock(side_effect=cls.respond)
            yield

    @classmethod
    def respond(cls, sent):
        body = json.loads(sent.content or "{}")
        match [sent.method, *sent.url.path.split("/")[1:]]:
            case ["GET", "tickets", ticket]:
                result = cls.shop.get_ticket(ticket)
            case ["PATCH", "tickets", ticket]:
                result = cls.shop.set_status(ticket, **body)
            case ["POST", "emails"]:
                result = cls.shop.send_mail(body["to"])
            case ["POST", "accounts", account, method]:
                result = getattr(cls.shop, method)(account, **body)
            case ["POST", collection]:
                result = getattr(cls.shop, f"create_{collection[:-1]}")(**body)
            case ["DELETE", collection, ref]:
                result = getattr(cls.shop, f"delete_{collection[:-1]}")(ref)
        return httpx.Response(200, json=result) if result else httpx.Response(204)

    def __init__(self, _world, _case):
        Respx.shop = Shop()

    def move(self, method, account, amount, _receipt=None, timeout=5, **extras):
        request(
            "POST", f"{self.url}/accounts/{account}/{method}", {"amount": amount, **extras}, timeout=timeout
        )


class Rows(Service):
    """The application's own SQLite rows, with a commit for each call. Mail and drafts are on a fake."""

    traits = Traits(has_rows=True)
    SET_UP = (
        "CREATE TABLE tickets (id TEXT PRIMARY KEY, status TEXT, assignee TEXT)",
        "CREATE TABLE notes (id INTEGER PRIMARY KEY, text TEXT)",
        "CREATE TABLE accounts (id TEXT PRIMARY KEY, balance INTEGER)",
        f"INSERT INTO tickets VALUES ('{TICKET}', '{INITIAL_STATUS}', 'ada')",
        "INSERT INTO accounts VALUES " + ", ".join(f"('{account}', 1000)" for account in ACCOUNTS),
    )

    @staticmethod
    def systems(_case):
        return ["mail", database(lambda world: world.path / "shop.db")]

    @staticmethod
    def supports(case):
        changes_rows = {"note", "pending", "solved", *COUNTERS} & set(case.steps)
        if has_other_status(case.steps) or (ASSIGNED in case.steps and case.form == "function"):
            return False
        return changes_rows and case.style != "reason"

    @staticmethod
    def other_write(_step):
        return OtherWrite("db.execute", {"sql": "UPDATE tickets SET assignee = 'kim'"})

    def __init__(self, world, _case):
        self.path, self.mail = world.path / "shop.db", world.direct.mail
        for statement in self.SET_UP:
            world.db.execute(statement)

    @plain_errors()
    def execute(self, statement, *values):
        with closing(sqlite3.connect(self.path)) as connection:
            connection.execute("PRAGMA synchronous = OFF")
            with connection:
                return connection.execute(statement, values).fetchall()

    def get_status(self):
        return self.execute("SELECT status FROM tickets WHERE id = ?", TICKET)[0][0]

    def set_status(self, status):
        self.execute("UPDATE tickets SET status = ? WHERE id = ?", status, TICKET)

    def create(self, kind, text):
        if kind == "draft":
            return direct(self.mail.create_draft, **MAIL)["id"]
        return self.execute("INSERT INTO notes (text) VALUES (?) RETURNING id", text)[0][0]

    def delete(self, kind, ref):
        if kind == "draft":
            direct(self.mail.delete_draft, draft_id=ref)
        else:
            self.execute("DELETE FROM notes WHERE id = ?", ref)

    def move(self, method, account, amount, _receipt=None, **_extras):
        change = amount if method == "credit" else -amount
        self.execute("UPDATE accounts SET balance = balance + ? WHERE id = ?", change, account)

    def send(self):
        direct(self.mail.send, **MAIL)


SERVICES = {"fake": Fake, "rest": Rest, "object": Object, "respx": Respx, "rows": Rows}
