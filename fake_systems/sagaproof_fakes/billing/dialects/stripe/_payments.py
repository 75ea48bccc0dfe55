"""Stripe's payment intents, charges and refunds."""

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, Final

from sagaproof import Refusal
from sagaproof.dialects import variant
from sagaproof_fakes._records import Row
from sagaproof_fakes.billing import _state
from sagaproof_fakes.billing._customers import matches
from sagaproof_fakes.billing.dialects.stripe._amounts import chargeable, supported
from sagaproof_fakes.billing.dialects.stripe._api import DECLINES, endpoint, missing
from sagaproof_fakes.billing.dialects.stripe._connect import Connect
from sagaproof_fakes.billing.dialects.stripe._customers import Customers
from sagaproof_fakes.billing.dialects.stripe._objects import Object, charge_id, is_intent, method_types
from sagaproof_fakes.billing.dialects.stripe._schema import invalid

if TYPE_CHECKING:
    from sagaproof.effects import Effect

_CREATE: Final = "POST /v1/payment_intents"
_CONFIRM: Final = "POST /v1/payment_intents/{payment_intent}/confirm"
_REFUND: Final = "POST /v1/refunds"
_ONLY_TO_CONFIRM: Final = ("off_session", "return_url", "error_on_requires_action")
_AUTHORIZING: Final = ("authorize_payment", "confirm_authorization")
_REFUNDABLE: Final = {"consumed": "_refunded_by_colleague"}
_UNCONFIRMED: Final = ("requires_payment_method", "requires_confirmation")
_ISSUING: Final = ("create_invoice", "finalize_invoice")
_REASONS: Final = (None, "duplicate", "fraudulent", "requested_by_customer")
_CANCELLATIONS: Final = (*_REASONS, "abandoned")


class Payments(Customers, Connect):
    """The routes below `/v1/payment_intents`, `/v1/charges` and `/v1/refunds`."""

    # Payment intents

    @endpoint(effect="convergent", route=_CREATE, ref="id")
    def create_payment_intent(
        self,
        *,
        amount: int,
        currency: str,
        customer: str | None = None,
        payment_method: str | None = None,
        capture_method: str = "automatic_async",
        confirm: bool = False,
        **details: Any,
    ) -> Object:
        """Create a payment intent, and confirm it if `confirm` is true."""
        if capture_method not in {"automatic", "automatic_async", "manual"}:
            raise invalid(f"Invalid capture_method: {capture_method}")
        for name in () if confirm else _ONLY_TO_CONFIRM:
            if details.get(name):
                raise invalid(f"Invalid parameter: {name} is only allowed with confirm=true.")
        if (details.get("automatic_payment_methods") or {}).get("enabled"):
            for name in ("payment_method_types", "confirmation_method"):
                if details.get(name):
                    raise invalid(f"Invalid parameter: {name} is not allowed with automatic_payment_methods.")
        fields = {**self.fields(details), "payment_method": payment_method, "capture_method": capture_method}
        row = self.new_payment("pi", amount, currency, customer, fields)
        if confirm:
            self._check_card(row)
        row = self.fake._insert(self.fake.payments, row)
        created = self.publish(self.objects.payment_intent(row), "payment_intent.created")
        return self._confirm(row) if confirm else created

    charge = variant(
        create_payment_intent,
        effect="compensable",
        route=_CREATE,
        ref="id",
        amount="amount",
        undo="refund_payment",
        meanwhile=_REFUNDABLE,
    )
    authorize_payment = variant(
        create_payment_intent, effect="reversible", route=_CREATE, ref="id", undo="void_payment"
    )

    @endpoint(
        effect="compensable",
        route=_CONFIRM,
        ref="payment_intent",
        amount="amount",
        undo="refund_payment",
        meanwhile=_REFUNDABLE,
    )
    def confirm_payment(
        self, *, payment_intent: str, payment_method: str | None = None, **details: Any
    ) -> Object:
        """Confirm a payment intent: take the money, or only authorize it if its capture is manual."""
        row = self._intent(payment_intent, "confirm", *_UNCONFIRMED)
        fields = {**self.fields(details), "payment_method": payment_method or row.get("payment_method")}
        self._check_card({**row, **fields})
        return self._confirm(
            self.fake._update(self.fake.payments, row, {**fields, "last_payment_error": None})
        )

    confirm_authorization = variant(
        confirm_payment, effect="reversible", route=_CONFIRM, ref="payment_intent", undo="void_payment"
    )

    @endpoint(
        effect="compensable",
        route="POST /v1/payment_intents/{payment_intent}/capture",
        ref="payment_intent",
        amount="amount_received",
        undo="refund_payment",
        meanwhile=_REFUNDABLE,
    )
    def capture_payment(
        self, *, payment_intent: str, amount_to_capture: int | None = None, **details: Any
    ) -> Object:
        """Take what was authorized, or a part of it."""
        self._intent(payment_intent, "capture", "requires_capture")
        self.fake.capture_payment(payment_id=payment_intent, amount=amount_to_capture)
        row = self.update(self.fake.payments, self.fake.payments[payment_intent], details)
        return self.succeeded(row, "charge.captured")

    @endpoint(
        effect="reversible",
        route="POST /v1/payment_intents/{payment_intent}/cancel",
        ref="payment_intent",
    )
    def void_payment(self, *, payment_intent: str, cancellation_reason: str | None = None) -> Object:
        """Cancel a payment intent that has not succeeded."""
        _check_reason("cancellation_reason", cancellation_reason, _CANCELLATIONS)
        row = self._intent(payment_intent, "cancel", *_UNCONFIRMED, "requires_capture")
        if row.get("for_invoice") or (row.get("session") and row["status"] == "unconfirmed"):
            raise invalid(f"{payment_intent} cannot be canceled. Void its invoice, or expire its session.")
        return self._cancel_intent(row, cancellation_reason)

    def _cancel_intent(self, row: Row, cancellation_reason: str | None) -> Object:
        fields = {
            "status": "void",
            "was_confirmed": row["status"] != "unconfirmed",
            "canceled_at": int(self.fake.clock.now()),
            "cancellation_reason": cancellation_reason,
        }
        intent = self.objects.payment_intent(self.fake._update(self.fake.payments, row, fields))
        return self.publish(intent, "payment_intent.canceled")

    @endpoint(effect="convergent", route="POST /v1/payment_intents/{payment_intent}", ref="payment_intent")
    def update_payment_intent(
        self,
        *,
        payment_intent: str,
        amount: int | None = None,
        payment_method: str | None = None,
        **details: Any,
    ) -> Object:
        """Change a label of a payment intent or, until it is confirmed, its amount or its card."""
        if details.get("customer"):
            self.row(self.fake.customers, "customer", details["customer"], 400)
        if amount is None and payment_method is None:
            row = self._intent(payment_intent)
        else:
            row = self._intent(payment_intent, "change", *_UNCONFIRMED)
            if amount is not None and (row.get("for_invoice") or row.get("session")):
                raise invalid(f"The amount of {payment_intent} is that of its invoice or session.")
            details["authorized"] = (
                row["authorized"] if amount is None else chargeable(amount, row["currency"])
            )
            details["payment_method"] = payment_method or row.get("payment_method")
        return self.objects.payment_intent(self.update(self.fake.payments, row, details))

    @endpoint(effect="read", route="GET /v1/payment_intents/{payment_intent}", ref="payment_intent")
    def get_payment_intent(self, *, payment_intent: str) -> Object:
        """Read a payment intent."""
        return self.objects.payment_intent(self._intent(payment_intent))

    @endpoint(effect="read", route="GET /v1/payment_intents")
    def list_payment_intents(self, *, customer: str | None = None, **paging: Any) -> Object:
        """List the payment intents."""
        rows = [row for row in self._payments(customer=customer) if is_intent(row["id"])]
        return self.page("/v1/payment_intents", rows, self.objects.payment_intent, paging)

    # Charges

    @endpoint(
        effect="compensable",
        route="POST /v1/charges",
        ref="id",
        amount="amount",
        undo="refund_payment",
        meanwhile=_REFUNDABLE,
    )
    def create_charge(
        self,
        *,
        amount: int,
        currency: str,
        customer: str | None = None,
        source: str | None = None,
        capture: bool = True,
        **details: Any,
    ) -> Object:
        """Charge a card at once, without a payment intent."""
        if not capture:
            raise self.not_modelled(
                "capture=false for a charge", "Use a payment intent with capture_method=manual"
            )
        if customer is None and source is None:
            raise Refusal(400, "missing_field", "Must provide source or customer.")
        row = self.new_payment("ch", amount, currency, customer, self.fields(details))
        card = self._source_to_charge(customer, source)
        if (reason := self.decline_of(card)) is not None:
            raise Refusal(402, f"declined:{reason}:", DECLINES[reason][2])
        row = self.fake._insert(self.fake.payments, self.captured({**row, "source": card}))
        return self.publish(self.objects.charge(self._pay_destination(row)), "charge.succeeded")

    @endpoint(effect="read", route="GET /v1/charges/{charge}", ref="charge")
    def get_charge(self, *, charge: str) -> Object:
        """Read a charge."""
        row = self.payment_of(charge)
        if row is None or not self.fake._is_visible(row):
            raise missing("charge", charge)
        return self.objects.charge(row)

    @endpoint(effect="read", route="GET /v1/charges")
    def list_charges(
        self, *, customer: str | None = None, payment_intent: str | None = None, **paging: Any
    ) -> Object:
        """List the charges."""
        rows = list(filter(self.objects.has_charge, self._payments(customer=customer, id=payment_intent)))
        return self.page("/v1/charges", rows, self.objects.charge, paging)

    # Refunds

    @endpoint(
        effect="compensable",
        route=_REFUND,
        ref="payment_intent",
        amount="amount",
    )
    def refund_payment(
        self,
        *,
        payment_intent: str | None = None,
        charge: str | None = None,
        invoice: str | None = None,  # noqa: ARG002  # derived, as the reference of `refund_invoice`
        of_subscription: str | None = None,  # noqa: ARG002  # the same for `refund_subscription`
        amount: int | None = None,
        reason: str | None = None,
        **details: Any,
    ) -> Object:
        """Refund the rest of a payment, or `amount`."""
        name = payment_intent or charge
        if name is None:
            raise Refusal(400, "missing_field", "One of charge and payment_intent must be provided.")
        _check_reason("reason", reason, _REASONS)
        if charge is not None and self.payment_of(charge) is None:
            raise missing("charge", charge)
        payment = self.row(self.fake.payments, "payment_intent" if charge is None else "charge", name, 400)
        if charge is not None and charge != charge_id(name):
            raise invalid(f"The charge {charge} does not belong to {name}.")
        if charge is None and not is_intent(name):
            raise missing("payment_intent", name, 400)
        if payment["status"] in {"unconfirmed", "void"}:
            raise Refusal(
                400, "not_captured", f"This PaymentIntent ({name}) has no successful charge to refund."
            )
        return self.objects.refund(self.refund(payment, amount, {**self.fields(details), "reason": reason}))

    @endpoint(effect="convergent", route="POST /v1/refunds/{refund}", ref="refund")
    def update_refund(self, *, refund: str, **details: Any) -> Object:
        """Change the metadata of a refund."""
        return self.objects.refund(
            self.update(self.fake.refunds, self.row(self.fake.refunds, "refund", refund), details)
        )

    @endpoint(effect="read", route="GET /v1/refunds/{refund}", ref="refund")
    def get_refund(self, *, refund: str) -> Object:
        """Read a refund."""
        return self.objects.refund(self.row(self.fake.refunds, "refund", refund))

    @endpoint(effect="read", route="GET /v1/refunds")
    def list_refunds(
        self, *, payment_intent: str | None = None, charge: str | None = None, **paging: Any
    ) -> Object:
        """List the refunds."""
        rows = [
            row
            for row in self.fake.refunds.where(by_credit_note=None)
            if payment_intent in {None, row["payment"]} and charge in {None, charge_id(row["payment"])}
        ]
        return self.page("/v1/refunds", rows, self.objects.refund, paging)

    # Shared

    def choose(self, name: str, args: dict[str, Any]) -> str:
        """Tell a payment from an authorization, and find the payment of a refund."""
        if name == "create_payment_intent" and args.get("confirm") is True:
            return "authorize_payment" if args.get("capture_method") == "manual" else "charge"
        if name == "confirm_payment":
            row = self.fake.payments.get(args["payment_intent"]) or {}
            return "confirm_authorization" if row.get("capture_method") == "manual" else name
        if name == "refund_payment" and (payment := self.payment_of(args.get("charge", ""))) is not None:
            args.setdefault("payment_intent", payment["id"])
        return super().choose(name, args)

    def new_payment(
        self, prefix: str, amount: int, currency: str, customer: str | None, fields: Mapping[str, Any]
    ) -> Row:
        """Return an unconfirmed payment that is not stored yet."""
        code, payments = supported(currency), self.fake.payments
        if customer is not None:
            self.row(self.fake.customers, "customer", customer, 400)
        chargeable(amount, code)
        self._check_split(amount, fields)
        name = self.fake.ids.next("pi")  # one sequence, since pi_1 has the charge ch_1
        while name in payments or charge_id(name) in payments:
            name = self.fake.ids.next("pi")
        return {
            **dict.fromkeys(("captured", "refunded", "captures"), 0),
            "id": name if prefix == "pi" else charge_id(name),
            "status": "unconfirmed",
            "authorized": amount,
            "currency": code,
            "customer": customer,
            "invoice": None,
            "reference": None,
            "reusable": False,
            **fields,
        }

    @staticmethod
    def captured(payment: Row) -> Row:
        """Return an unconfirmed payment as it is once its money has been taken."""
        return {**payment, **_state.capture({**payment, "status": "authorized"}, None)}

    def succeeded(self, payment: Row, event: str = "charge.succeeded") -> Object:
        """Send the events of a captured payment, and return its intent."""
        payment = self._pay_destination(payment)
        self.publish(self.objects.charge(payment), event)
        return self.publish(self.objects.payment_intent(payment), "payment_intent.succeeded")

    def refund(self, payment: Row, amount: int | None, fields: Mapping[str, Any]) -> Row:
        """Give money of a payment back, and return the refund line.

        A full refund leaves nothing of an authorization or an invoice that the run or Stripe has issued. An
        older one returns to the state that it had.
        """
        fake, name = self.fake, payment["id"]
        if self.has_run(name, "capture_payment") and not self.has_run(name, *_AUTHORIZING):
            payment = {**payment, "reusable": True}
        changed, back = _state.refund(payment, amount)
        after = fake._update(fake.payments, payment, changed)
        line = {
            "kind": "refund",
            "payment": name,
            "capture": payment["captures"],
            "amount": back,
            "reason": None,
        }
        line |= {**fields, "id": fake._new_id(fake.refunds, "re", None), "currency": payment["currency"]}
        stored = fake._insert(fake.refunds, line)
        if fields.get("reverse_transfer"):
            self._reclaim_from_destination(payment, back)
        if payment["invoice"] is not None:
            invoice = fake.invoices[payment["invoice"]]
            reopened = _state.unpay(invoice, back)
            is_ours = "billing_reason" in invoice or self.has_run(invoice["id"], *_ISSUING)
            is_gone = is_ours and not reopened["amount_paid"]
            fake._update(fake.invoices, invoice, {**reopened, **({"status": "void"} if is_gone else {})})
        if not fields.get("by_credit_note"):
            self.publish(self.objects.refund(stored), "refund.created")
            self.publish(self.objects.charge(after), "charge.refunded")
        return stored

    def _payments(self, **wanted: str | None) -> list[Row]:
        return [row for row in self.fake.payments.where(out_of_band=None) if matches(row, wanted)]

    def _intent(self, name: str, action: str = "", *statuses: str) -> Row:
        """Return the payment of an intent, which must have one of the statuses if an action is given."""
        row = self.fake.payments.get(name)
        if row is None or not is_intent(name) or not self.fake._is_visible(row):
            raise missing("payment_intent", name)
        status = self.objects.intent_status(row)
        if action and status not in statuses:
            is_done = (
                status == "canceled" if action == "cancel" else status in {"succeeded", "requires_capture"}
            )
            raise Refusal(
                400,
                "already_in_state" if is_done else "unexpected_state",
                f"You cannot {action} this PaymentIntent because it has a status of {status}.",
            )
        return row

    def _require_cards(self, row: Row) -> None:
        types = method_types(row)
        if "card" not in types:
            raise self.not_modelled(f"a payment with {' or '.join(types)}", "Only cards are modelled")

    def _check_card(self, row: Row) -> None:
        """Refuse a payment whose card is missing or declined."""
        if not row.get("payment_method"):
            raise Refusal(
                400, "unexpected_state", "You cannot confirm a PaymentIntent without a payment method."
            )
        self._require_cards(row)
        self._check_owner(row["payment_method"], row["customer"])
        reason = self.decline_of(row["payment_method"])
        if reason is not None:
            self._decline(row, reason, is_rejected=True)
            raise Refusal(402, f"declined:{reason}:{row['id']}", DECLINES[reason][2])

    def _decline(self, row: Row, reason: str, *, is_rejected: bool = False) -> None:
        """Record a decline. Stripe keeps the intent and sends the events also if it rejects the call."""
        error = self.error(402, f"declined:{reason}:", "", "")["error"]
        fields = {"payment_method": None, "last_payment_error": error}
        if is_rejected:
            declined = self._keep(self.fake.payments, {"account": self.fake._account, **row, **fields})
        else:
            declined = self.fake._update(self.fake.payments, row, fields)
        failure = {"paid": False, "status": "failed", "outcome": None, "failure_code": error["code"]}
        intent, charge = self.objects.payment_intent(declined), self.objects.charge(declined)
        self.emit("payment_intent.payment_failed", {"object": intent}, now=is_rejected)
        self.emit("charge.failed", {"object": {**charge, **failure}}, now=is_rejected)

    def _confirm(self, row: Row) -> Object:
        row = self.fake._update(
            self.fake.payments, row, {"status": "authorized", "authorized_at": self._now()}
        )
        if row.get("setup_future_usage") and row["customer"]:
            self._attach(row["payment_method"], row["customer"])
        if row["capture_method"] != "manual":
            return self.succeeded(self.fake._update(self.fake.payments, row, _state.capture(row, None)))
        self.publish(self.objects.charge(row), "charge.succeeded")
        return self.publish(self.objects.payment_intent(row), "payment_intent.amount_capturable_updated")

    def _refunded_by_colleague(self, effect: Effect) -> None:
        payment = self.fake.payments[str(effect.ref)]
        with self.fake.on_account(payment.get("account")):
            self.refund(payment, None, {"reverse_transfer": bool(payment.get("transfer"))})


def _check_reason(name: str, value: str | None, known: tuple[str | None, ...]) -> None:
    if value not in known:
        raise invalid(f"Invalid {name}: must be one of {', '.join(filter(None, known))}")
