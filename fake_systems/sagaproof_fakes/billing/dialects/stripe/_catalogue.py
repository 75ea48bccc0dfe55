"""Stripe's products, prices, plans, coupons and promotion codes."""

from collections.abc import Mapping, Reversible, Sequence
from decimal import Decimal
from typing import Any, Final

from sagaproof import Refusal
from sagaproof_fakes._records import Row
from sagaproof_fakes.billing.dialects.stripe._amounts import supported, times
from sagaproof_fakes.billing.dialects.stripe._objects import Object, seconds
from sagaproof_fakes.billing.dialects.stripe._resources import Resource, Resources, serves
from sagaproof_fakes.billing.dialects.stripe._schema import invalid
from sagaproof_fakes.billing.dialects.stripe._versions import CLOVER

_ONCE_A_MONTH: Final = {
    "interval": "month",
    "interval_count": 1,
    "trial_period_days": None,
    "usage_type": "licensed",
}
_IN_THREE_YEARS: Final = {"day": 1095, "week": 156, "month": 36, "year": 3}
_ASSUMPTION: Final = (
    "the test adds no Stripe price, so any price is assumed to exist and to cost 10.00 USD, once or each "
    "month. To check the ids and amounts, call world.billing.add_price(...)"
)

PRODUCT: Final = Resource(
    "product",
    prefix="prod_test",
    verbs="create get list update archive delete",
    table="products",
    fields={"active": True, "images": [], "marketing_features": [], "type": "service"},
    nulls="default_price description name shippable statement_descriptor tax_code unit_label url",
    computed=lambda row: {"updated": seconds(row["updated_at"])},
)
PRICE: Final = Resource(
    "price",
    prefix="price_test",  # so that it differs from an id that a test makes up, such as price_1
    verbs="create get list update archive",
    table="prices",
    fields={"active": True, "billing_scheme": "per_unit", "tax_behavior": "unspecified"},
    nulls="currency lookup_key nickname product recurring type unit_amount unit_amount_decimal",
)
PLAN: Final = Resource(
    "plan",
    prefix="plan_test",
    verbs="create get list update archive delete",
    table="prices",
    fields={"active": True, "billing_scheme": "per_unit"},
    nulls="currency nickname product",
    computed=lambda row: {
        **row["recurring"],
        "amount": row["unit_amount"],
        "amount_decimal": row["unit_amount_decimal"],
    },
)
COUPON: Final = Resource(
    "coupon",
    prefix="coupon",
    verbs="create get list update delete",
    table="coupons",
    fields={"duration": "once", "times_redeemed": 0},
    nulls="amount_off currency duration_in_months max_redemptions name percent_off redeem_by",
)
PROMOTION_CODE: Final = Resource(
    "promotion_code",
    prefix="promo",
    verbs="create get list update archive",
    table="promotion_codes",
    fields={"active": True, "restrictions": {"first_time_transaction": False}, "times_redeemed": 0},
    nulls="code customer expires_at max_redemptions",
)


@serves(PRODUCT, PRICE, PLAN, COUPON, PROMOTION_CODE)
class Catalogue(Resources):
    """The rules of the catalogue, and what the routes that sell from it need."""

    # Products and prices

    def _prepare_product(self, fields: dict[str, Any], row: Row | None) -> None:
        if row is None:
            if data := fields.pop("default_price_data", None):
                price = {**data, "new_product": fields["id"], "is_binding": False}  # it goes with its product
                fields["default_price"] = self._create(PRICE, price)["id"]
        elif fields.get("status") == "deleted":
            prices = self.fake.prices.where(product=row["id"], is_inline=None, status=None)
            if prices:
                raise Refusal(400, "has_prices", f"{row['id']} has prices, so it can only be archived.")
        elif fields.get("default_price"):
            chosen = self._find(PRICE, fields["default_price"], 400)
            if chosen["product"] != row["id"] and not chosen.get("is_assumed"):
                raise invalid(f"Invalid value: default_price is {chosen['id']}, which has another product.")

    def _prepare_price(self, fields: dict[str, Any], row: Row | None) -> None:
        if fields.get("lookup_key"):
            self._claim_lookup_key(fields["lookup_key"], (row or fields)["id"])
        if row is not None:
            product = self.fake.products.get(row["product"]) or {}
            if fields.get("active") is False and product.get("default_price") == row["id"]:
                raise Refusal(400, "is_default", f"{row['id']} is a default price, and cannot be archived.")
            return
        amount = Decimal(str(_only_one(fields, "unit_amount", "unit_amount_decimal")))
        if amount < 0:
            raise invalid("Invalid value: unit_amount_decimal is negative.")
        fields["unit_amount"] = int(amount) if amount == int(amount) else None
        fields["unit_amount_decimal"] = f"{amount.normalize():f}"
        fields["currency"] = supported(fields["currency"])
        fields["product"] = fields.pop("new_product", None) or self._product_for(fields)
        fields["type"] = "recurring" if fields.get("recurring") else "one_time"
        if given := fields.get("recurring"):
            recurring = {name: given.get(name) or default for name, default in _ONCE_A_MONTH.items()}
            if (given.get("interval_count") or 1) > _IN_THREE_YEARS[given["interval"]]:
                raise invalid("Invalid value: recurring is longer than three years.")
            fields["recurring"] = recurring

    def _claim_lookup_key(self, key: str, price: str) -> None:
        """Reject a key that another price has, or add the price to the index."""
        others = [row for row in self._prices_by_key(key) if row["id"] != price]
        for other in others:
            if other.get("lookup_key") == key and self.fake._is_visible(other):
                raise invalid(f"Invalid value: lookup_key is in use by {other['id']}.")
        names = [*(row["id"] for row in others), price]
        self._keep(self.fake.other_objects, {"id": f"lookup_key:{key}", "prices": names, "is_binding": False})

    def _prices_by_key(self, key: str) -> list[Row]:
        """Return the prices that have ever had a lookup key, without searching the whole catalogue."""
        entry = self.fake.other_objects.get(f"lookup_key:{key}") or {}
        return [self.fake.prices[name] for name in entry.get("prices", ()) if name in self.fake.prices]

    def _candidates(self, resource: Resource, wanted: Mapping[str, Any]) -> Reversible[Row]:
        keys = wanted.get("lookup_keys", ())
        # The index does not know in which order the prices of different keys were created.
        return self._prices_by_key(keys[0]) if len(keys) == 1 else super()._candidates(resource, wanted)

    def _product_for(self, price: dict[str, Any]) -> str:
        """Return the product of a new price. One that is created with the price also goes with it."""
        given = _only_one(price, "product", "product_data")
        price.pop("product_data", None)
        if isinstance(given, str):
            return str(self._find(PRODUCT, given, 400)["id"])
        return str(
            self._store(PRODUCT, {**given, "is_binding": False, "is_inline": price.get("is_inline")})["id"]
        )

    def _prepare_plan(self, fields: dict[str, Any], row: Row | None) -> None:
        if row is None:
            fields["unit_amount"] = fields.pop("amount")
            fields["recurring"] = {name: fields.pop(name, None) for name in _ONCE_A_MONTH}
        self._prepare_price(fields, row)

    def _may_assume(self) -> bool:
        """Applications name prices that someone has created in Stripe's dashboard, which a test may omit."""
        if any(row.get("is_from_set_up") for row in self.fake.prices.rows.values()):
            return False
        self._assume(_ASSUMPTION)
        return True

    def _assumed_product(self, name: str) -> Row | None:
        if not name.startswith("prod_") or not self._may_assume():
            return None
        return {"id": name, "name": name, "active": True, "is_assumed": True}

    def _assumed_price(self, name: str) -> Row | None:
        if name.startswith("prod_") or not self._may_assume():
            return None
        product = self._find(PRODUCT, f"prod_of_{name}")["id"]
        amount = {"currency": "usd", "unit_amount": 1000, "unit_amount_decimal": "1000"}
        recurring = {"type": "recurring", "recurring": _ONCE_A_MONTH}
        return {"id": name, "product": product, "active": True, "is_assumed": True, **amount, **recurring}

    _assumed_plan = _assumed_price

    def _price_view(self, row: Row) -> Object:
        return PRICE.view(row)

    def _price_of(self, line: Mapping[str, Any], *, recurs: bool) -> Row:
        """Return the price that a line names or describes. An assumed price recurs if it is expected to."""
        given = _only_one(line, "price", "price_data", "plan")
        if not isinstance(given, str):
            return self._store(PRICE, {**given, "active": False, "is_inline": True})
        price = self._find(PRICE, given, 400)
        if not price["active"] or not self.fake.products[price["product"]]["active"]:
            raise invalid(f"Invalid value: price is {given}, which is archived, or whose product is.")
        if price.get("is_assumed") and not recurs:
            return {**price, "type": "one_time", "recurring": None}
        return price

    # Discounts

    def _prepare_coupon(self, fields: dict[str, Any], row: Row | None) -> None:
        if row is not None:
            return
        _only_one(fields, "amount_off", "percent_off")
        if fields.get("amount_off"):
            fields["currency"] = supported(_only_one(fields, "currency"))
        elif not 0 < fields["percent_off"] <= 100:
            raise invalid("Invalid value: percent_off is not above 0 and at most 100.")
        if (fields.get("duration") == "repeating") != bool(fields.get("duration_in_months")):
            raise invalid("A coupon has duration_in_months exactly if its duration is repeating.")

    def _coupon_view(self, row: Row) -> Object:
        return {**COUPON.view(row), "valid": self._is_redeemable(row)}

    def _prepare_promotion_code(self, fields: dict[str, Any], row: Row | None) -> None:
        if row is not None:
            return
        coupon = _only_one(fields.pop("promotion", None) or fields, "coupon")
        fields["coupon"] = self._find(COUPON, coupon, 400)["id"]
        fields["code"] = fields.get("code") or fields["id"].upper().replace("_", "")
        if self._list(PROMOTION_CODE, {"code": fields["code"], "active": True})["data"]:
            raise invalid(f"Invalid value: code is {fields['code']}, which is in use.")

    def _promotion_code_view(self, row: Row) -> Object:
        if self.objects.version < CLOVER:
            return {**PROMOTION_CODE.view(row), "coupon": self._coupon_view(self.fake.coupons[row["coupon"]])}
        return {**PROMOTION_CODE.view(row), "promotion": {"type": "coupon", "coupon": row["coupon"]}}

    def _is_redeemable(self, row: Row) -> bool:
        until, limit = row.get("redeem_by") or row.get("expires_at"), row.get("max_redemptions")
        is_used_up = limit is not None and row.get("times_redeemed", 0) >= limit
        is_over = until is not None and self._now() > until
        return row.get("active") is not False and not is_used_up and not is_over

    def _discount_of(self, discounts: Sequence[Row] | None, currency: str) -> dict[str, Any] | None:
        """Check the discounts of a request, and return the ids of its coupon and its promotion code."""
        if not discounts:
            return None
        if len(discounts) > 1:
            raise self.not_modelled("several discounts at once")
        name = _only_one(discounts[0], "coupon", "promotion_code")
        code = self._find(PROMOTION_CODE, name, 400) if discounts[0].get("promotion_code") else None
        coupon = self._find(COUPON, code["coupon"] if code else name, 400)
        if not self._is_redeemable(coupon) or (code and not self._is_redeemable(code)):
            raise Refusal(400, "coupon_expired", f"{name} can no longer be redeemed.")
        if coupon.get("amount_off") and coupon["currency"] != currency:
            raise invalid(f"The coupon {coupon['id']} is not for {currency}.")
        return {"coupon": coupon["id"], "promotion_code": code and code["id"]}

    def _redeem(self, discount: Row) -> None:
        for table, field in ((self.fake.coupons, "coupon"), (self.fake.promotion_codes, "promotion_code")):
            if row := table.get(discount[field]):
                self.fake._update(table, row, {"times_redeemed": row.get("times_redeemed", 0) + 1})

    def _amount_off(self, discount: Row | None, amount: int) -> int:
        if discount is None or amount <= 0:
            return 0
        coupon = self.fake.coupons[discount["coupon"]]
        return min(amount, coupon.get("amount_off") or times(amount, coupon["percent_off"] / 100))

    def _check_tax(self, details: Mapping[str, Any]) -> None:
        if (details.get("automatic_tax") or {}).get("enabled"):
            self._assume("automatic_tax adds no tax, as for a Stripe account without tax registrations")


def _only_one(fields: Mapping[str, Any], *names: str) -> Any:
    """Return the value of the one parameter among these that is given."""
    given = [fields[name] for name in names if fields.get(name) is not None]
    if len(given) != 1:
        raise Refusal(400, "missing_field", f"Provide exactly one of: {', '.join(names)}.")
    return given[0]
