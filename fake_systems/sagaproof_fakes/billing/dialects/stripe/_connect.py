"""Stripe's connected accounts, and the money that moves to them."""

from collections import Counter
from collections.abc import Mapping
from typing import Any, Final

from sagaproof import Refusal
from sagaproof_fakes._records import Row
from sagaproof_fakes.billing import _state
from sagaproof_fakes.billing.dialects.stripe._amounts import supported, times
from sagaproof_fakes.billing.dialects.stripe._api import PLATFORM, endpoint
from sagaproof_fakes.billing.dialects.stripe._objects import Object, charge_id, listing, seconds
from sagaproof_fakes.billing.dialects.stripe._resources import Resource, Resources, serves
from sagaproof_fakes.billing.dialects.stripe._schema import invalid

_READINESS: Final = ("charges_enabled", "details_submitted", "payouts_enabled")
_LINK_LIFETIME_S: Final = 300

ACCOUNT: Final = Resource(
    "account",
    prefix="acct_test",
    verbs="create get list update delete",
    table="connected_accounts",
    fields={
        "country": "US",
        "default_currency": "usd",
        "type": "standard",
        "business_profile": {"name": None},
    },
    nulls="business_type email",
    # An account that the run has created still awaits its owner's onboarding.
    computed=lambda row: dict.fromkeys(_READINESS, bool(row.get("is_assumed"))),
    lacks=("livemode",),
)
ACCOUNT_LINK: Final = Resource(
    "account_link",
    prefix="link",
    verbs="create",
    computed=lambda row: {
        "expires_at": seconds(row["created_at"]) + _LINK_LIFETIME_S,
        "url": f"https://connect.stripe.test/{row['id']}",
    },
    lacks=("id", "livemode", "metadata"),
)
TRANSFER: Final = Resource(
    "transfer",
    prefix="tr",
    verbs="get list",
    table="transfers",
    nulls="amount amount_reversed currency description destination reversed source_transaction "
    "transfer_group",
)
REVERSAL: Final = Resource(
    "transfer_reversal", "trr", verbs="", nulls="amount currency transfer", lacks=("livemode",)
)


@serves(ACCOUNT, ACCOUNT_LINK, TRANSFER)
class Connect(Resources):
    """The routes of accounts, transfers and the balance."""

    @endpoint(effect="read", route="GET /v1/account")
    def get_own_account(self) -> Object:
        """Read the account of the request."""
        if self.fake._account == PLATFORM:
            return ACCOUNT.view(
                {"id": "acct_platform", "created_at": self.fake.clock.isoformat(), "is_assumed": True}
            )
        name = str(self.fake._account)
        with self.fake.on_account(PLATFORM):
            return ACCOUNT.view(self._find(ACCOUNT, name))

    @endpoint(
        effect="compensable", route="POST /v1/transfers", ref="id", amount="amount", undo="reverse_transfer"
    )
    def create_transfer(self, *, amount: int, currency: str, destination: str, **details: Any) -> Object:
        """Move money to a connected account."""
        self._find(ACCOUNT, destination, 400)
        return self._transfer(destination, _state.positive(amount, "amount"), supported(currency), details)

    @endpoint(
        effect="compensable",
        route="POST /v1/transfers/{transfer}/reversals",
        ref="transfer",
        amount="amount",
    )
    def reverse_transfer(self, *, transfer: str, amount: int | None = None, **details: Any) -> Object:
        """Take the rest of a transfer back, or `amount`."""
        row = self._find(TRANSFER, transfer)
        left = row["amount"] - row["amount_reversed"]
        if not left:
            raise Refusal(400, "already_reversed", f"The transfer {transfer} has been reversed.")
        back = left if amount is None else _state.positive(amount, "amount")
        if back > left:
            raise Refusal(400, "amount_too_large", f"Only {left} of {transfer} is left to reverse.")
        reversal = self._store(
            REVERSAL, {**details, "amount": back, "currency": row["currency"], "transfer": transfer}
        )
        fields = {"amount_reversed": row["amount_reversed"] + back, "reversed": back == left}
        self._credit_account(row["destination"], -back)
        self._announce(TRANSFER, self.fake._update(self.fake.transfers, row, fields), "reversed")
        return REVERSAL.view(reversal)

    @endpoint(effect="read", route="GET /v1/balance")
    def get_balance(self) -> Object:
        """Read the balance. All money is available at once, and Stripe takes no fees."""
        account, sums = self.fake._account, Counter[str]()
        for row in self.fake.payments.where(out_of_band=None):
            owner, refunds = row.get("account", PLATFORM), self.objects.card_refunds(row["id"])
            received = self.objects.received(row)
            if owner == account:
                sums[row["currency"]] += received - sum(one["amount"] for one in refunds)
            if received and row.get("application_fee_amount"):
                waived = sum(one["amount"] for one in refunds if one.get("refund_application_fee"))
                fee = times(min(row["application_fee_amount"], received), 1 - waived / received)
                seller = (row.get("transfer_data") or {}).get("destination", owner)
                sums[row["currency"]] += {PLATFORM: fee, seller: -fee}.get(str(account), 0)
        for row in self.fake.transfers.rows.values():
            moved = row["amount"] - row["amount_reversed"]
            if account == row["destination"]:
                sums[row["currency"]] += moved
            elif account == row.get("account", PLATFORM):
                sums[row["currency"]] -= moved
        available = [{"amount": amount, "currency": code} for code, amount in (sums or {"usd": 0}).items()]
        pending = [{**one, "amount": 0} for one in available]
        return {"object": "balance", "available": available, "livemode": False, "pending": pending}

    def _assumed_account(self, name: str) -> Row | None:
        return {"id": name, "is_assumed": True} if self._is_connected(name) else None

    def _prepare_account_link(self, fields: dict[str, Any], _row: Row | None) -> None:
        self._find(ACCOUNT, fields["account"], 400)

    def _transfer_view(self, row: Row) -> Object:
        reversals = [REVERSAL.view(one) for one in self.fake.other_objects.where(transfer=row["id"])]
        return {
            **TRANSFER.view(row),
            "reversals": listing(f"/v1/transfers/{row['id']}/reversals", reversals[::-1]),
        }

    def _transfer(self, destination: str, amount: int, currency: str, details: Mapping[str, Any]) -> Object:
        self._credit_account(destination, amount)
        money = {"amount": amount, "amount_reversed": 0, "currency": currency, "reversed": False}
        return self._create(TRANSFER, {**details, **money, "destination": destination})

    def _credit_account(self, name: str, amount: int) -> None:
        """Keep the sum on the account, where it remains if a refund leaves the transfer in place."""
        row = self.fake.connected_accounts[name]
        total = (row.get("transferred") or 0) + amount
        self.fake._update(self.fake.connected_accounts, row, {"transferred": total or None})

    def _check_split(self, amount: int, payment: Mapping[str, Any]) -> None:
        """Check how a new payment is to be shared with a connected account."""
        transfer, fee = payment.get("transfer_data"), payment.get("application_fee_amount")
        if transfer:
            self._find(ACCOUNT, transfer["destination"], 400)
            if (transfer.get("amount") or 0) > amount:
                raise invalid("Invalid value: transfer_data is above the amount of the payment.")
        elif fee is not None and self.fake._account == PLATFORM:
            raise invalid(
                "Invalid parameter: application_fee_amount is only allowed with a connected account."
            )

    def _pay_destination(self, payment: Row) -> Row:
        """Make the transfer of a captured payment that has a destination, and return the payment."""
        wanted = payment.get("transfer_data")
        if not wanted:
            return payment
        details = {
            "source_transaction": charge_id(payment["id"]),
            "transfer_group": payment.get("transfer_group"),
        }
        amount = min(wanted.get("amount") or payment["captured"], payment["captured"])
        transfer = self._transfer(wanted["destination"], amount, payment["currency"], details)
        return self.fake._update(self.fake.payments, payment, {"transfer": transfer["id"]})

    def _reclaim_from_destination(self, payment: Row, refunded: int) -> None:
        """Reverse the share of a payment's transfer that a refund gives back."""
        if not payment.get("transfer"):
            raise invalid(f"Invalid parameter: reverse_transfer is set, but {payment['id']} has no transfer.")
        transfer = self.fake.transfers[payment["transfer"]]
        # The difference of two rounded sums, so that partial refunds add up to the whole transfer.
        before = times(transfer["amount"], payment["refunded"] / payment["captured"])
        after = times(transfer["amount"], (payment["refunded"] + refunded) / payment["captured"])
        if after > before:
            self.reverse_transfer(transfer=transfer["id"], amount=after - before)
