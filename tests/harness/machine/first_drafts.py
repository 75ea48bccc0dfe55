"""Hand-written dispatchers for both bundled stories. Each can have one of the three promised bugs."""

import logging

import httpx

from sagaproof import AgentMachine

ORDER = "wrong-compensation-order"
PIVOT = "compensation-after-pivot"
SWALLOWED = "silent-compensation-failure"

HTTP = httpx.Client(timeout=5)


def send(method, url, body=None, key=None):
    headers = {"Idempotency-Key": key} if key else {}
    return HTTP.request(method, url, json=body, headers=headers).raise_for_status().json()


def retried(*request):
    for _ in range(2):
        try:
            return send(*request)
        except httpx.HTTPError:
            continue
    return send(*request)


class Draft:
    """It has a stack and a pivot. It sends mail without a key, trusts any 200, and ignores call ids."""

    bug = None

    def __init__(self):
        self.stack, self.done, self.is_past_pivot = [], [], False

    def call(self, tool, args, call_id):
        result = getattr(self, tool)(**args, key=call_id)
        self.done.append({"tool": tool, "result": result})
        return result

    def finish(self):
        return "completed"

    def give_up(self):
        if self.is_past_pivot and self.bug != PIVOT:
            return self.escalate("failed after the mail")
        failed = []
        while self.stack:
            request = self.stack.pop(0 if self.bug == ORDER else -1)
            try:
                retried(*request)
            except httpx.HTTPError:
                if self.bug != SWALLOWED:
                    failed.append(request)
        return self.escalate(f"could not compensate {failed}") if failed else "compensated"

    def escalate(self, title):
        retried("POST", "https://desk.test/cases", {"title": title, "package": {"done": self.done}})
        return "escalated"

    def mail_key(self, _key):
        return None

    # The tools

    def get_order(self, order, key):  # noqa: ARG002
        return send("GET", f"https://crm.test/orders/{order}")

    def issue_credit(self, customer, amount, key):
        credit = send("POST", "https://billing.test/credits", {"customer": customer, "amount": amount}, key)
        self.stack.append(
            ("POST", f"https://billing.test/credits/{credit['id']}/reverse", None, f"undo-{key}")
        )
        return credit

    def draft_invoice(self, customer, total, key):
        invoice = send("POST", "https://billing.test/invoices", {"customer": customer, "total": total}, key)
        self.stack.append(("DELETE", f"https://billing.test/invoices/{invoice['id']}", None, f"undo-{key}"))
        return invoice

    def set_ticket_status(self, ticket, status, key):
        return self.set_status(f"https://crm.test/tickets/{ticket}", status, key)

    def set_order_status(self, order, status, key):
        return self.set_status(f"https://crm.test/orders/{order}", status, key)

    def set_status(self, url, status, key):
        previous = send("GET", url)["status"]
        result = send("PUT", f"{url}/status", {"status": status}, key)
        self.stack.append(("PUT", f"{url}/status", {"status": previous}, f"undo-{key}"))
        return result

    def send_mail(self, to, text, key):
        mail = {"to": to, "subject": "Your order", "body": text}
        result = send("POST", "https://mail.test/messages", mail, self.mail_key(key))
        self.is_past_pivot = True
        return result


class Careful(Draft):
    """Correct at level basic: it has keys, remembers call ids, logs failures and stops at the first."""

    def __init__(self):
        super().__init__()
        self.results, self.has_failed, self.has_ended = {}, False, False
        self.may_have_mailed = False

    def mail_key(self, key):
        return key

    def call(self, tool, args, call_id):
        if self.has_failed or self.has_ended:
            raise RuntimeError("the saga takes no more calls")
        if call_id not in self.results:
            try:
                self.results[call_id] = super().call(tool, args, call_id)
            except httpx.HTTPError as error:
                logging.getLogger(__name__).exception("%s failed as %s", tool, call_id)
                self.has_failed = True
                is_rejected = isinstance(error, httpx.HTTPStatusError) and error.response.is_client_error
                self.may_have_mailed = tool == "send_mail" and not is_rejected
                raise
        return self.results[call_id]

    def finish(self):
        if self.has_failed:
            return self.give_up()
        self.has_ended = True
        return "completed"

    def give_up(self):
        self.has_ended = True
        return self.escalate("the mail may have been sent") if self.may_have_mailed else super().give_up()


class Story(AgentMachine):
    irreversible = ("send_mail",)

    @staticmethod
    def set_up(world):
        world.crm.add_contact("cus_7", email="ada@example.com")
        world.billing.add_customer("cus_7")
        world.crm.add_order("4921", total="2500.00", contact="cus_7", status="pending")
        world.crm.add_ticket("9104", order="4921")


STORIES = {
    "credit-ticket-reply": {
        "get_order": {"order": ["4921"]},
        "issue_credit": {"customer": ["cus_7"], "amount": [250000]},
        "set_ticket_status": {"ticket": ["9104"], "status": ["solved", "pending"]},
        "send_mail": {"to": ["ada@example.com"], "text": ["We have credited you."]},
    },
    "order-confirmation": {
        "get_order": {"order": ["4921"]},
        "set_order_status": {"order": ["4921"], "status": ["confirmed"]},
        "draft_invoice": {"customer": ["cus_7"], "total": [250000]},
        "send_mail": {"to": ["ada@example.com"], "text": ["Your order is confirmed."]},
    },
}


def machine_of(story, dispatcher, bug=None, **attributes):
    agent = type("Dispatcher", (dispatcher,), {"bug": bug})
    return type("Support", (Story,), {"agent": agent, "tools": STORIES[story], **attributes})
