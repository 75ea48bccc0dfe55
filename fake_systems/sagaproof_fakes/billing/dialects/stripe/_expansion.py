"""The parameter `expand`, which every route of Stripe takes."""

from collections.abc import Callable, Mapping
from typing import Any, Final

from sagaproof_fakes._records import Row
from sagaproof_fakes.billing.dialects.stripe._cards import SETUP_INTENT
from sagaproof_fakes.billing.dialects.stripe._catalogue import PRICE, PRODUCT
from sagaproof_fakes.billing.dialects.stripe._checkout import LINK, Checkout
from sagaproof_fakes.billing.dialects.stripe._objects import Object, listing
from sagaproof_fakes.billing.dialects.stripe._schema import invalid
from sagaproof_fakes.billing.dialects.stripe._versions import NO_CUSTOMER_LISTS

_DEPTH_MAX: Final = 4
_ROLES: Final = ("default_", "latest_", "pending_")
"""The rest of a field that starts with one of these is the kind of object that it names."""


class Expansion(Checkout):
    """Replaces ids by their objects, and adds the fields that Stripe includes only on request."""

    def call(self, method: Callable[..., Any], args: dict[str, Any]) -> Any:
        """Run an operation, and expand its result."""
        paths = args.get("expand")
        if not paths:
            return super().call(method, args)
        if isinstance(paths, Mapping):  # a form sends a list as numbered fields
            paths = list(paths.values())
        elif isinstance(paths, str):
            paths = [paths]

        def expanding(dialect: Expansion, /, **given: Any) -> Any:
            result = method(dialect, **given)
            for path in paths:
                fields = str(path).split(".")
                if len(fields) > _DEPTH_MAX:
                    raise invalid(
                        f"Invalid value: expand is {path}, which has more than {_DEPTH_MAX} levels."
                    )
                result = self._expanded(result, fields)
            return result

        return super().call(expanding, args)

    def _customer_view(self, row: Row) -> Object:
        shown = self.objects.customer(row)
        if self.objects.version < NO_CUSTOMER_LISTS and row["status"] != "deleted":
            shown |= {name: self._included(shown, name) for name in ("sources", "subscriptions")}
        return shown

    def _expanded(self, value: Any, path: list[str]) -> Any:
        if isinstance(value, list):
            return [self._expanded(one, path) for one in value]
        if not path or not isinstance(value, dict):
            return value
        field = path[0]
        inner = value[field] if field in value else self._included(value, field)
        if field in value and (inner is None or isinstance(inner, str)) and field != "parent":
            inner = self._referenced(field, inner)
        elif isinstance(inner, list) and any(isinstance(one, str) for one in inner):
            raise self.not_modelled(f"the expansion of {field!r}")
        return {**value, field: self._expanded(inner, path[1:])}

    def _included(self, owner: Object, field: str) -> Object | None:
        name, fake, objects = owner.get("id", ""), self.fake, self.objects
        ways: dict[str, Callable[[], Object | None]] = {
            "charge.refunds": lambda: objects.refunds_of((self.payment_of(name) or owner)["id"]),
            "checkout.session.line_items": lambda: self.list_checkout_session_lines(checkout_session=name),
            "customer.sources": lambda: listing(
                f"/v1/customers/{name}/sources", objects.sources(fake.customers[name])
            ),
            "customer.subscriptions": lambda: self._subscriptions_page(name, None, {}),
            "invoice.confirmation_secret": lambda: _secret_of(fake.invoices[name]),
            "invoice.payments": lambda: objects.invoice_payments(name),
            "payment_link.line_items": lambda: self.list_payment_link_lines(payment_link=name),
        }
        place = f"{owner.get('object')}.{field}"
        if place not in ways:
            advice = self._how_to_add("override call")
            raise self.not_modelled(
                f"the expansion of {field!r}",
                f"Check that API version {objects.version} has {place}. {advice}",
            )
        return ways[place]()

    def _referenced(self, field: str, name: str | None) -> Object | None:
        fake, objects = self.fake, self.objects
        ways: dict[str, tuple[Callable[[str], Row | None], Callable[[Row], Object]]] = {
            "charge": (self.payment_of, objects.charge),
            "coupon": (fake.coupons.get, self._coupon_view),
            "customer": (fake.customers.get, self._customer_view),
            "invoice": (fake.invoices.get, objects.invoice),
            "payment_intent": (fake.payments.get, objects.payment_intent),
            "payment_link": (fake.payment_links.get, LINK.view),
            "payment_method": (lambda name: {"id": name}, objects.payment_method),
            "price": (fake.prices.get, PRICE.view),
            "product": (fake.products.get, PRODUCT.view),
            "refund": (fake.refunds.get, objects.refund),
            "setup_intent": (fake.other_objects.get, SETUP_INTENT.view),
            "subscription": (fake.subscriptions.get, self._subscription_view),
            "transfer": (fake.transfers.get, self._transfer_view),
        }
        kind = field.partition("_")[2] if field.startswith(_ROLES) else field
        if kind not in ways:
            raise self.not_modelled(f"the expansion of {field!r}")
        find, view = ways[kind]
        row = None if name is None else find(name)
        return None if row is None else view(row)


def _secret_of(invoice: Row) -> Object | None:
    intent = invoice.get("payment_intent")
    return {"client_secret": f"{intent}_secret_test", "type": "payment_intent"} if intent else None
