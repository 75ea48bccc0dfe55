"""The rules that all routes of Stripe share: parameters, accounts, errors, idempotency, lists and events."""

import copy
import functools
import re
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Reversible, Sequence
from itertools import islice
from typing import Any, ClassVar, Final, cast

from sagaproof import Refusal, Table, operation
from sagaproof.dialects import Dialect
from sagaproof_fakes._records import Row
from sagaproof_fakes.billing import Billing
from sagaproof_fakes.billing.dialects.stripe._invoice_objects import InvoiceObjects
from sagaproof_fakes.billing.dialects.stripe._objects import Object, Objects, charge_id, listing, seconds
from sagaproof_fakes.billing.dialects.stripe._parameters import PARAMETERS
from sagaproof_fakes.billing.dialects.stripe._schema import Parser
from sagaproof_fakes.billing.dialects.stripe._versions import default_version
from sagaproof_fakes.billing.dialects.stripe._webhooks import EVENT_TYPES, Webhook, previous_attributes

PLATFORM: Final = "platform"
"""The account of a request without `Stripe-Account`."""

DECLINES: Final[dict[str, tuple[str, str | None, str]]] = {
    "": ("card_declined", "generic_decline", "Your card was declined."),
    "InsufficientFunds": ("card_declined", "insufficient_funds", "Your card has insufficient funds."),
    "LostCard": ("card_declined", "lost_card", "Your card was declined."),
    "StolenCard": ("card_declined", "stolen_card", "Your card was declined."),
    "Fraudulent": ("card_declined", "fraudulent", "Your card was declined."),
    "ExpiredCard": ("expired_card", "expired_card", "Your card has expired."),
    "IncorrectCvc": ("incorrect_cvc", "incorrect_cvc", "Your card's security code is incorrect."),
    "ProcessingError": ("processing_error", "processing_error", "Your card could not be processed."),
    "no card": ("missing", None, "The customer has no card that can be charged."),
}
"""By the end of a test card such as `pm_card_chargeDeclinedLostCard`: the code, decline code and message."""

_CHARGING: Final = frozenset(
    {
        "charge",
        "authorize_payment",
        "confirm_payment",
        "confirm_authorization",
        "create_charge",
        "pay_invoice",
    }
)
_NOT_EXECUTED: Final = frozenset(
    {"missing_field", "unknown_field", "wrong_type", "invalid_parameter", "removed_method_types"}
)
_CODES: Final = {
    "not_found": "resource_missing",
    "missing_field": "parameter_missing",
    "unknown_field": "parameter_unknown",
    "removed_method_types": "payment_method_types_no_longer_supported",
    "already_canceled": "resource_missing",
    "already_exists": "resource_already_exists",
    "account_invalid": "account_invalid",
    "coupon_expired": "coupon_expired",
    "subscription_ended": "invalid_canceled_subscription_fields",
    "token_already_used": "token_already_used",
    "key_in_use": "idempotency_key_in_use",
    "already_refunded": "charge_already_refunded",
    "amount_too_large": "amount_too_large",
    "amount_too_small": "amount_too_small",
    "invalid_amount": "parameter_invalid_integer",
    "invoice_not_editable": "invoice_not_editable",
    "unexpected_state": "payment_intent_unexpected_state",
    "already_in_state": "payment_intent_unexpected_state",
}
"""Stripe's code for those of the history. There, `already_` says that the requested state holds."""

PAGING: Final = ("limit", "starting_after", "ending_before", "created")
_COMPARISONS: Final[dict[str, Callable[[int, int], bool]]] = {
    "gt": int.__gt__,
    "gte": int.__ge__,
    "lt": int.__lt__,
    "lte": int.__le__,
}
_PARAMETER: Final = re.compile(r"(?:No such |needs '|\w: )(\w+)(?:: |'$| is )")


def endpoint[Method: Callable[..., Any]](*, route: str, **options: Any) -> Callable[[Method], Method]:
    """Declare an operation whose method gets its arguments converted as `PARAMETERS` says."""

    def declare(method: Method) -> Method:
        @functools.wraps(method)
        def converting(self: StripeApi, **args: Any) -> Any:
            return method(self, **self._converted(route, args))

        return cast("Method", operation(route=route, **options)(converting))

    return declare


def missing(kind: str, name: str, status: int = 404) -> Refusal:
    """Return the error for an unknown id. Its status is 400 unless the id is in the path."""
    return Refusal(status, "not_found", f"No such {kind}: '{name}'")


class StripeApi(Dialect[Billing]):
    """The base of the classes that have Stripe's routes."""

    vendor = "Stripe"
    speaks_for = Billing
    hosts = ("api.stripe.com",)
    faults = Dialect.faults | {"stored-500"}
    key_header = "Idempotency-Key"
    replay_header = "Idempotent-Replayed"
    key_scope = "stripe_account"
    header_parameters = ("Stripe-Account", "Stripe-Context", "Stripe-Version")
    stored: ClassVar[Mapping[str, Collection[str]]] = PARAMETERS
    reserved = frozenset({"search", "upcoming", "preview", "create_preview"})
    derived = frozenset({"payment_intent", "invoice", "reverses", "of_subscription"})
    sends = EVENT_TYPES

    def __init__(self, fake: Billing) -> None:
        super().__init__(fake)
        self.objects = InvoiceObjects(fake)
        self._is_in_request = False
        self._caused: list[Object] = []
        """The events of the latest action that was no request."""

    @classmethod
    def failures(cls, name: str) -> tuple[frozenset[str], int, str]:
        """Reject a call that charges a card with a decline."""
        return cls.faults, 402 if name in _CHARGING else cls.rejection, ""

    def decode(self, request: Any, path: str) -> Any:
        """Omit the API version from the arguments of a call, unless it differs from the SDK's own."""
        if path.startswith("/v1/") and request.body.startswith(b'{"'):
            raise self.not_modelled("a JSON body", "Stripe's v1 API reads only forms. Send a form")
        usual = ("stripe-version", default_version())
        headers = [(name, value) for name, value in request.headers if (name.lower(), value) != usual]
        return super().decode(request._replace(headers=headers), path)

    def call(self, method: Callable[..., Any], args: dict[str, Any]) -> Any:
        """Run an operation on the account and in the API version of its request."""
        account = str(args.get("stripe_account") or PLATFORM)
        if "stripe_account" in args and not self._is_connected(account):
            raise Refusal(403, "account_invalid", f"This key has no access to the account '{account}'.")
        self.objects.version = str(args.get("stripe_version") or default_version())
        self._is_in_request = True
        try:
            with self.fake.on_account(account):
                return method(self, **args)
        finally:
            self._is_in_request = False

    def _is_connected(self, account: str) -> bool:
        """Return whether a connected account exists. Any well-formed id does, until it is deleted."""
        row = self.fake.connected_accounts.get(account) or {}
        return account.startswith("acct_") and row.get("status") != "deleted"

    def _converted(self, route: str, args: dict[str, Any]) -> dict[str, Any]:
        def unmodelled(path: str) -> None:
            name = re.split(r"[\[=]", path)[0]
            for base in type(self).__mro__:
                if base is not StripeApi and name in vars(base).get("stored", {}).get(route, ()):
                    return
            advice = self._how_to_add(
                "override its operation; or, if this changes nothing that your saga depends on, "
                f'set stored = {{"{route}": ["{name}"]}}'
            )
            raise self.not_modelled(f"the parameter {path!r} of {route}", advice)

        schema = PARAMETERS.get(route)
        return args if schema is None else Parser(self.objects.version, unmodelled).fields(schema, args)

    def _assume(self, text: str) -> None:
        if text not in self.assumptions:
            self.assumptions.append(text)

    def _now(self) -> int:
        return int(self.fake.clock.now())

    def next_id(self, prefix: str) -> str:
        """Give a payment from set-up the id of a payment intent."""
        return super().next_id("pi" if prefix == "pay" else prefix)

    def status(self, status: int, code: str) -> int:
        """Report a conflict with the state of an object as 400."""
        return 400 if status in {409, 422} and code != "key_in_use" else status

    def stores_error(self, status: int, code: str) -> bool:
        """Store each result once the endpoint has begun to execute, also a decline or a 500."""
        return status in {400, 402, 404, 500} and code not in _NOT_EXECUTED

    def headers(self, status: int, *, replayed: bool) -> Iterable[tuple[str, str]]:
        """Tell the SDK not to repeat a request whose error is stored."""
        advice = [("Stripe-Should-Retry", "false")] if replayed and status >= 400 else []
        return [("Request-Id", "req_test"), *super().headers(status, replayed=replayed), *advice]

    def error(self, status: int, code: str, message: str, name: str) -> Any:  # noqa: ARG002
        """Return an error object. The code of a decline is `declined:<test card>:<payment intent>`."""
        if status == 402:
            _, reason, payment = code.split(":", 2) if code.startswith("declined:") else ("", "", "")
            error: Object = dict(zip(("code", "decline_code", "message"), DECLINES[reason], strict=True))
            if payment in self.fake.payments:
                error["payment_intent"] = self.objects.payment_intent(self.fake.payments[payment])
            return {"error": {"type": "card_error", **error}}
        kind = "api_error" if status >= 500 else "invalid_request_error"
        known = "rate_limit" if status == 429 else _CODES.get(code)
        return {
            "error": {
                "type": "idempotency_error" if code == "key_reused" else kind,
                "message": message,
                **({"param": found[1]} if (found := _PARAMETER.search(message)) else {}),
                **({} if known is None else {"code": known}),
            }
        }

    def webhook(self, event: dict[str, Any]) -> dict[str, Any]:
        """Return an event object that can be signed."""
        data = dict(event["data"])
        envelope = data.pop("envelope", None) or self._envelope()
        whole = {**event, **envelope, "data": data}
        self._keep(
            self.fake.other_objects,
            {"id": event["id"], "object": "event", "is_binding": False, "body": copy.deepcopy(whole)},
        )
        return Webhook(whole)

    def emit(self, type: str, data: Row, *, now: bool = False) -> None:  # noqa: A002
        """Send an event. Its envelope describes this moment, and not that of its delivery."""
        data = {**data, "envelope": self._envelope()}
        if self.fake._cause:
            self._caused.append({"type": type, "data": data})
        super().emit(type, data, now=now)

    def _envelope(self) -> Object:
        request: Object = {"id": None, "idempotency_key": None}
        if self._is_in_request:
            request = {"id": "req_test", "idempotency_key": self.fake._key_of_call}
        envelope = {
            "object": "event",
            "api_version": self.objects.version,
            "created": self._now(),
            "livemode": False,
            "pending_webhooks": 1,
            "request": request,
        }
        if self.fake._account not in {None, PLATFORM}:
            envelope["account"] = self.fake._account
        return envelope

    @endpoint(effect="read", route="GET /v1/events/{event}", ref="event")
    def get_event(self, *, event: str) -> Object:
        """Read an event that has been delivered."""
        body = (self.fake.other_objects.get(event) or {}).get("body")
        if body is None or body.get("account", PLATFORM) != self.fake._account:
            raise missing("event", event)
        return dict(body)

    def publish(self, subject: Object, *types: str) -> Object:
        """Send events about an object, and return it."""
        for kind in types:
            self.emit(kind, {"object": subject})
        return subject

    def _publish_change(self, before: Object, after: Object, kind: str) -> Object:
        """Send an event if an object has changed, and return the object."""
        if previous := previous_attributes(before, after):
            self.emit(kind, {"object": after, "previous_attributes": previous})
        return after

    def _keep(self, table: Table, row: Row) -> Row:
        """Store a row that is no effect of the current call, and so stays if the call is rejected."""
        now = self.fake.clock.isoformat()
        table.rows[row["id"]] = {"created_at": now, "updated_at": now, "version": 1, **row}
        return table.rows[row["id"]]

    def row(self, table: Table, kind: str, name: str, status: int = 404) -> Row:
        """Return a row that has not been deleted."""
        row = table.get(name)
        if row is None or row.get("status") == "deleted" or not self.fake._is_visible(row):
            raise missing(kind, name, status)
        return row

    def payment_of(self, charge: str) -> Row | None:
        """Return the payment that has this charge."""
        rows = self.fake.payments.rows.values()
        return next((row for row in rows if charge_id(row["id"]) == charge and Objects.has_charge(row)), None)

    def has_run(self, name: str, *operations: str) -> bool:
        """Return whether the current run has applied one of these operations to an object."""
        return any(effect.ref == name and effect.operation in operations for effect in self.effects_of_run())

    def fields(self, details: Mapping[str, Any], row: Row | None = None) -> dict[str, Any]:
        """Return parameters as the fields of a row. An empty string clears a field or a key of `metadata`."""
        fields = {name: None if value == "" else value for name, value in details.items()}
        if "metadata" in details:
            given = details["metadata"]
            merged = {**((row or {}).get("metadata") or {}), **given} if given else {}
            fields["metadata"] = {key: value for key, value in merged.items() if value != ""} or None
        return fields

    def update(self, table: Table, row: Row, details: Mapping[str, Any]) -> Row:
        """Change a row, unless it has these values already."""
        fields = {name: value for name, value in self.fields(details, row).items() if row.get(name) != value}
        return self.fake._update(table, row, fields) if fields else row

    def page(
        self, url: str, rows: Sequence[Row], view: Callable[[Row], Object], options: Mapping[str, Any]
    ) -> Object:
        """Return one page of the account's rows, the newest first. `options` are those of any list."""
        return self._page_of(url, rows, bool, view, options)

    def _page_of(
        self,
        url: str,
        rows: Reversible[Row],
        is_listed: Callable[[Row], bool],
        view: Callable[[Row], Object],
        options: Mapping[str, Any],
    ) -> Object:
        paging = {name: options[name] for name in PAGING if name in options}
        paging = self._converted("GET /v1/customers", paging)  # the route may be that of a subclass
        limit, created = paging.get("limit") or 10, paging.get("created")
        is_backwards = bool(paging.get("ending_before"))
        cursor = paging.get("ending_before") or paging.get("starting_after")
        # A generator, so that the first page of a long list costs no more than a short list.
        found: Iterator[Row] = (
            row
            for row in (rows if is_backwards else reversed(rows))
            if is_listed(row)
            and self.fake._is_visible(row)
            and (created is None or _is_created(row, created))
        )
        if cursor:
            found = iter(self._beyond(cursor, list(found), view, is_backwards=is_backwards))
        data = [view(row) for row in islice(found, limit)]
        return listing(url, data[::-1] if is_backwards else data, has_more=next(found, None) is not None)

    def _beyond(
        self, cursor: str, rows: list[Row], view: Callable[[Row], Object], *, is_backwards: bool
    ) -> list[Row]:
        """Return the rows of a list that follow a cursor."""
        for at, row in enumerate(rows):
            if view(row)["id"] == cursor:
                return rows[at + 1 :]
        # Its object may have left the list since, as a cancelled one does. Its table still has its place.
        table = next((table for table in self.fake.tables if cursor in table), None)
        if table is None:
            raise missing("object", cursor, 400)
        order = list(table.rows) if is_backwards else list(reversed(table.rows))
        later = set(order[order.index(cursor) + 1 :])
        return [row for row in rows if row.get("id") in later]


def _is_created(row: Row, wanted: int | Mapping[str, int | None]) -> bool:
    created = seconds(row["created_at"])
    if isinstance(wanted, int):
        return created == wanted
    return all(limit is None or _COMPARISONS[name](created, limit) for name, limit in wanted.items())
