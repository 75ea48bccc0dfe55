"""The parameters of each route, beyond those that the signature of its method describes fully.

Whatever is in neither place is a usage error, at any depth. `_schema.py` explains the notation.
"""

from typing import Any, Final

from sagaproof_fakes.billing.dialects.stripe._schema import (
    INERT,
    METADATA,
    Either,
    NotEmpty,
    Only,
    Required,
    Text,
    Until,
)
from sagaproof_fakes.billing.dialects.stripe._versions import BASIL, CLOVER, ENDIVE, LATE_INTENTS

Fields = dict[str, Any]

WIRE_NAMES: Final = {
    "*": ("*", "?*", "payment_intent", "?payment_intent"),
    "* /v1/credit_notes": ("invoice", "?invoice"),
    "* /v1/invoiceitems": ("invoice", "?invoice"),
}
"""Stripe reads the query and the body alike. The named parameters are `derived` on other routes."""


def _inert(names: str) -> Fields:
    return dict.fromkeys(names.split(), INERT)


_AMOUNT: Final = range(10**8)
_POSITIVE: Final = range(1, 10**8)
_TIME: Final = range(10**10)
_DAYS: Final = range(731)
_URL: Final = Text(r"[A-Za-z][\w+.-]*://\S+", "an absolute URL")
_EMAIL: Final = Text(r"[^@\s]+@[^@\s]+", "an email address")
_DESCRIPTOR: Final = Text(r".{1,22}", "at most 22 characters long")
_INTERVAL: Final = ("day", "week", "month", "year")
_USAGE: Final = ("off_session", "on_session")
_PRORATION: Final = ("always_invoice", "create_prorations", "none")

_META: Final[Fields] = {"metadata": METADATA}
_DESCRIBED: Final[Fields] = {**_META, "description": str}
_PAGE: Final[Fields] = {"limit": range(1, 101), "starting_after": str, "ending_before": str}
_LIST: Final[Fields] = {**_PAGE, "created": Either(int, dict.fromkeys(("gt", "gte", "lt", "lte"), int))}
_SEARCH: Final[Fields] = {"query": Required(str), "limit": range(1, 101), "page": range(10**6)}
_TAX: Final[Fields] = {"automatic_tax": {"enabled": Required(bool)}}

# Customers and cards

_CUSTOMER: Final[Fields] = {
    **_DESCRIBED,
    **_inert("address shipping preferred_locales"),
    "name": str,
    "email": _EMAIL,
    "phone": str,
    "source": str,
    "invoice_settings": {"default_payment_method": str, **_inert("custom_fields footer rendering_options")},
}
_CARD: Final[Fields] = {"number": str, "exp_month": range(1, 13), "exp_year": int, "cvc": str}
_METHOD_OPTIONS: Final[Fields] = {
    "card": {"request_three_d_secure": Only("automatic"), **_inert("moto network")},
    "*": INERT,  # the customer always pays by card
}
_PAGE_METHOD_OPTIONS: Final[Fields] = {"card": {"request_three_d_secure": Only("automatic")}, "*": INERT}
_METHODS: Final[Fields] = {
    "payment_method_types": Until(ENDIVE, [str], "removed_method_types"),
    "allowed_payment_method_types": [str],
    "payment_method_options": _METHOD_OPTIONS,
}
_AUTOMATIC: Final[Fields] = {
    "automatic_payment_methods": {"enabled": Required(bool), "allow_redirects": ("always", "never")}
}

# Payments

_PAYMENT: Final[Fields] = {**_DESCRIBED, "receipt_email": _EMAIL, "shipping": INERT, "transfer_group": str}
_NEW_PAYMENT: Final[Fields] = {
    **_PAYMENT,
    "statement_descriptor": _DESCRIPTOR,
    "statement_descriptor_suffix": _DESCRIPTOR,
    "application_fee_amount": _AMOUNT,
    "transfer_data": {"destination": Required(str), "amount": _POSITIVE},
}
_CONFIRMING: Final[Fields] = {
    "off_session": Either(bool, ("one_off", "recurring")),
    "return_url": _URL,
    "setup_future_usage": _USAGE,
    "error_on_requires_action": bool,
    "payment_method_options": _METHOD_OPTIONS,
}

# The catalogue

_PRODUCT_DATA: Final[Fields] = {**_META, "name": Required(str), **_inert("tax_code unit_label")}
_SHOWN_PRODUCT: Final[Fields] = {**_PRODUCT_DATA, "description": str, "images": [_URL]}
_PRODUCT: Final[Fields] = {
    **_SHOWN_PRODUCT,
    "active": NotEmpty(bool),
    "marketing_features": INERT,
    "shippable": bool,
    "statement_descriptor": _DESCRIPTOR,
    "url": _URL,
}
_RECURRING: Final[Fields] = {"interval": Required(_INTERVAL), "interval_count": range(1, 1096)}
_PRICE_DATA: Final[Fields] = {
    "currency": Required(str),
    "unit_amount": _AMOUNT,
    "unit_amount_decimal": float,
    "recurring": _RECURRING,
    "tax_behavior": ("exclusive", "inclusive", "unspecified"),
}
_PLAN: Final[Fields] = {**_META, "active": NotEmpty(bool), "nickname": str}
_PRICE: Final[Fields] = {**_PLAN, "lookup_key": str}
_LICENSED: Final[Fields] = {**_RECURRING, "trial_period_days": _DAYS, "usage_type": Only("licensed")}

# Invoices and subscriptions

_PAYMENT_SETTINGS: Final[Fields] = {
    "payment_method_types": [str],
    "payment_method_options": _PAGE_METHOD_OPTIONS,
}
_INVOICE: Final[Fields] = {
    **_DESCRIBED,
    **_inert("footer custom_fields"),
    "statement_descriptor": _DESCRIPTOR,
    "default_payment_method": str,
    "payment_settings": _PAYMENT_SETTINGS,
}
_DISCOUNTS: Final[Fields] = {"discounts": [{"coupon": str, "promotion_code": str}]}
_TRIAL: Final[Fields] = {
    "trial_settings": {"end_behavior": Required({"missing_payment_method": Only("cancel", "create_invoice")})}
}
_BILLING_MODE: Final[Fields] = {
    "type": Required(("classic", "flexible")),
    "flexible": {"proration_discounts": Only("included")},
}
_ITEM: Final[Fields] = {
    **_META,
    "price": str,
    "plan": str,
    "price_data": {**_PRICE_DATA, "product": Required(str)},
    "quantity": _AMOUNT,
}
_CHANGING: Final[Fields] = {
    "proration_behavior": _PRORATION,
    "payment_behavior": Only("allow_incomplete", "default_incomplete", "error_if_incomplete"),
}
_SUBSCRIPTION: Final[Fields] = {
    **_DESCRIBED,
    **_DISCOUNTS,
    **_TRIAL,
    **_TAX,
    **_CHANGING,
    "cancel_at_period_end": bool,
    "coupon": Until(BASIL, str),
    "promotion_code": Until(BASIL, str),
    "default_payment_method": str,
    "off_session": bool,
    "payment_settings": {**_PAYMENT_SETTINGS, "save_default_payment_method": ("off", "on_subscription")},
    "trial_end": Either(("now",), _TIME),
}

# Checkout

_LINE: Final[Fields] = {
    "price": str,
    "price_data": {**_PRICE_DATA, "product": str, "product_data": _SHOWN_PRODUCT},
    "quantity": Required(_POSITIVE),
    "adjustable_quantity": INERT,  # the customer leaves it as it is
}
_OLD_LINE: Final[Fields] = {
    "name": str,
    "description": str,
    "images": [_URL],
    "amount": _AMOUNT,
    "currency": str,
}
_PAGE_OF_CHECKOUT: Final[Fields] = {
    **_META,
    **_TAX,
    **_inert("custom_text tax_id_collection"),
    "allow_promotion_codes": bool,
    "billing_address_collection": ("auto", "required"),
    "customer_creation": ("always", "if_required"),
    "invoice_creation": {"enabled": Required(bool), "invoice_data": {**_DESCRIBED, "footer": str}},
    "payment_method_collection": ("always", "if_required"),
    "payment_method_types": [str],
    "phone_number_collection": {"enabled": Required(bool)},
    "shipping_address_collection": {"allowed_countries": Required([str])},
    "submit_type": ("auto", "book", "donate", "pay", "subscribe"),
}
_INTENT_DATA: Final[Fields] = {
    **_DESCRIBED,
    "capture_method": ("automatic", "automatic_async", "manual"),
    "setup_future_usage": _USAGE,
}
_SUBSCRIPTION_DATA: Final[Fields] = {**_DESCRIBED, **_TRIAL, "trial_period_days": range(1, 731)}
_SHIPPING_RATE: Final[Fields] = {
    **_inert("delivery_estimate tax_behavior tax_code"),
    "display_name": Required(str),
    "fixed_amount": Required({"amount": Required(_AMOUNT), "currency": Required(str)}),
    "type": ("fixed_amount",),
}
_LINK: Final[Fields] = {
    "after_completion": {
        "type": Required(("hosted_confirmation", "redirect")),
        "redirect": {"url": Required(_URL)},
        "hosted_confirmation": INERT,
    },
    "inactive_message": str,
}
_ACCOUNT: Final[Fields] = {
    **_META,
    **_inert("business_profile business_type capabilities company individual settings tos_acceptance"),
    "default_currency": str,
    "email": _EMAIL,
}

PARAMETERS: Final[dict[str, Fields]] = {
    "*": {"expand": [str], "stripe_account": str, "stripe_version": str},
    # Customers and cards
    "POST /v1/customers": {**_CUSTOMER, "payment_method": str},
    "POST /v1/customers/{customer}": {**_CUSTOMER, "default_source": str},
    "GET /v1/customers": _LIST,
    "POST /v1/customers/{customer}/balance_transactions": _DESCRIBED,
    "GET /v1/customers/{customer}/balance_transactions": _LIST,
    "GET /v1/customers/{customer}/payment_methods": {**_PAGE, "type": str},
    "GET /v1/customers/{customer}/sources": {**_PAGE, "object": Only("card")},
    "GET /v1/payment_methods": {**_PAGE, "type": str},
    "POST /v1/payment_methods": {
        **_META,
        "type": Required(Only("card")),
        "card": Required({**_CARD, "token": str}),
        "billing_details": INERT,
    },
    "POST /v1/tokens": {"card": Required(Either({**_CARD, "name": str}, Only()))},  # or the id of a card
    "POST /v1/setup_intents": {**_DESCRIBED, **_METHODS, **_AUTOMATIC, "customer": str, "usage": _USAGE},
    "GET /v1/setup_intents": {**_LIST, "customer": str},
    # Payments
    "POST /v1/payment_intents": {
        **_NEW_PAYMENT,
        **_CONFIRMING,
        **_METHODS,
        **_AUTOMATIC,
        "confirmation_method": ("automatic", "manual"),
    },
    "POST /v1/payment_intents/{payment_intent}": {**_PAYMENT, "customer": str, "setup_future_usage": _USAGE},
    "POST /v1/payment_intents/{payment_intent}/confirm": {**_CONFIRMING, "receipt_email": _EMAIL},
    "POST /v1/payment_intents/{payment_intent}/capture": _META,
    "GET /v1/payment_intents": _LIST,
    "POST /v1/charges": _NEW_PAYMENT,
    "GET /v1/charges": _LIST,
    "POST /v1/refunds": {**_META, "reverse_transfer": bool, "refund_application_fee": bool},
    "POST /v1/refunds/{refund}": _META,
    "GET /v1/refunds": _LIST,
    # Invoices
    "POST /v1/invoices": _INVOICE,
    "POST /v1/invoices/{invoice}": _INVOICE,
    "POST /v1/invoices/{invoice}/finalize": {"auto_advance": bool},
    "POST /v1/invoices/{invoice}/pay": {"off_session": bool},
    "GET /v1/invoices": {
        **_LIST,
        "subscription": str,
        "status": ("draft", "open", "paid", "uncollectible", "void"),
    },
    "GET /v1/invoices/{invoice}/lines": _PAGE,
    "POST /v1/invoiceitems": {
        **_DESCRIBED,
        "period": {"start": Required(_TIME), "end": Required(_TIME)},
        "price": Until(BASIL, str),
        "pricing": {"price": str},
        "quantity": _AMOUNT,
        "unit_amount": Until(BASIL, int),
        "unit_amount_decimal": float,
    },
    "GET /v1/invoiceitems": _LIST,
    "POST /v1/credit_notes": {
        **_META,
        "email_type": ("credit_note", "none"),
        "lines": [
            {
                "type": Required(("custom_line_item", "invoice_line_item")),
                "description": str,
                "invoice_line_item": str,
                **dict.fromkeys(("amount", "quantity", "unit_amount"), int),
            }
        ],
        "memo": str,
        "reason": ("duplicate", "fraudulent", "order_change", "product_unsatisfactory"),
    },
    "GET /v1/credit_notes": _LIST,
    # The catalogue
    "POST /v1/products": {
        **_PRODUCT,
        "id": str,
        "default_price_data": _PRICE_DATA,
        "type": ("good", "service"),
    },
    "POST /v1/products/{product}": {**_PRODUCT, "name": NotEmpty(str), "default_price": str},
    "GET /v1/products": {**_LIST, "active": bool, "ids": [str]},
    "POST /v1/prices": {
        **_PRICE,
        **_PRICE_DATA,
        "billing_scheme": Only("per_unit"),
        "product": str,
        "product_data": _PRODUCT_DATA,
        "recurring": _LICENSED,
    },
    "POST /v1/prices/{price}": _PRICE,
    "GET /v1/prices": {
        **_LIST,
        "active": bool,
        "currency": str,
        "lookup_keys": [str],
        "product": str,
        "type": ("one_time", "recurring"),
    },
    "POST /v1/plans": {
        **_PLAN,
        **_LICENSED,
        "id": str,
        "amount": Required(_AMOUNT),
        "currency": Required(str),
        "product": Required(Either(str, _PRODUCT_DATA)),
    },
    "POST /v1/plans/{plan}": _PLAN,
    "GET /v1/plans": {**_LIST, "active": bool, "product": str},
    "POST /v1/coupons": {
        **_META,
        "id": str,
        "name": str,
        "amount_off": _POSITIVE,
        "percent_off": float,
        "currency": str,
        "duration": ("forever", "once", "repeating"),
        "duration_in_months": range(1, 1201),
        "max_redemptions": _POSITIVE,
        "redeem_by": _TIME,
    },
    "POST /v1/coupons/{coupon}": {**_META, "name": str},
    "GET /v1/coupons": _LIST,
    "POST /v1/promotion_codes": {
        **_META,
        "active": bool,
        "code": str,
        "coupon": Until(CLOVER, str),
        "promotion": {"type": Required(("coupon",)), "coupon": str},
        "expires_at": _TIME,
        "max_redemptions": _POSITIVE,
    },
    "POST /v1/promotion_codes/{promotion_code}": {**_META, "active": NotEmpty(bool)},
    "GET /v1/promotion_codes": {**_LIST, "active": bool, "code": str, "coupon": str},
    # Subscriptions
    "POST /v1/subscriptions": {
        **_SUBSCRIPTION,
        "items": Required([_ITEM]),
        "billing_mode": _BILLING_MODE,
        "collection_method": ("charge_automatically", "send_invoice"),
        "days_until_due": _DAYS,
        "trial_from_plan": bool,
        "trial_period_days": _DAYS,
    },
    "POST /v1/subscriptions/{subscription}": {
        **_SUBSCRIPTION,
        "items": [{**_ITEM, "id": str, "deleted": bool}],
        "billing_cycle_anchor": Either(("now", "unchanged"), {"type": Required(("now", "unchanged"))}),
        "cancel_at": Either(("max_billed_until", "max_period_end", "min_period_end"), _TIME),
        "cancellation_details": INERT,
        "pause_collection": {"behavior": Required(("keep_as_draft", "mark_uncollectible", "void"))},
    },
    "DELETE /v1/subscriptions/{subscription}": {
        "cancellation_details": INERT,
        "invoice_now": bool,
        "prorate": bool,
    },
    "GET /v1/subscriptions": {
        **_LIST,
        "status": (
            *("active", "all", "canceled", "ended", "incomplete", "incomplete_expired"),
            *("past_due", "paused", "trialing", "unpaid"),
        ),
    },
    "POST /v1/subscription_items": {**_ITEM, **_CHANGING},
    "POST /v1/subscription_items/{item}": {**_ITEM, **_CHANGING},
    "DELETE /v1/subscription_items/{item}": {"proration_behavior": _PRORATION},
    "GET /v1/subscription_items": _PAGE,
    # Checkout and the portal
    "POST /v1/checkout/sessions": {
        **_PAGE_OF_CHECKOUT,
        **_METHODS,
        **_DISCOUNTS,
        **_inert("branding_settings locale"),
        "mode": ("payment", "setup", "subscription"),
        "ui_mode": ("hosted", "embedded", "custom", "hosted_page", "embedded_page", "elements", "form"),
        "line_items": [{**_LINE, **{name: Until(LATE_INTENTS, one) for name, one in _OLD_LINE.items()}}, 100],
        "success_url": _URL,
        "cancel_url": _URL,
        "return_url": _URL,
        "redirect_on_completion": ("always", "if_required", "never"),
        "client_reference_id": Text(r".{1,200}", "at most 200 characters long"),
        "consent_collection": {"terms_of_service": ("none", "required")},
        "currency": str,
        "customer": str,
        "customer_email": _EMAIL,
        "customer_update": dict.fromkeys(("address", "name", "shipping"), ("auto", "never")),
        "expires_at": _TIME,
        "payment_intent_data": {**_NEW_PAYMENT, **_INTENT_DATA},
        "payment_method_options": _PAGE_METHOD_OPTIONS,
        "setup_intent_data": _DESCRIBED,
        "shipping_options": [{"shipping_rate_data": Required(_SHIPPING_RATE)}, 5],
        "subscription_data": {**_SUBSCRIPTION_DATA, "billing_mode": _BILLING_MODE, "trial_end": _TIME},
    },
    "POST /v1/checkout/sessions/{checkout_session}": _META,
    "GET /v1/checkout/sessions": {
        **_LIST,
        **dict.fromkeys(("customer", "payment_intent", "payment_link", "subscription"), str),
        "status": ("complete", "expired", "open"),
    },
    "GET /v1/checkout/sessions/{checkout_session}/line_items": _PAGE,
    "POST /v1/payment_links": {
        **_PAGE_OF_CHECKOUT,
        **_LINK,
        "line_items": Required([_LINE, 20]),
        "payment_intent_data": _INTENT_DATA,
        "subscription_data": _SUBSCRIPTION_DATA,
    },
    "POST /v1/payment_links/{payment_link}": {**_META, **_LINK, "active": NotEmpty(bool)},
    "GET /v1/payment_links": {**_PAGE, "active": bool},
    "GET /v1/payment_links/{payment_link}/line_items": _PAGE,
    "POST /v1/billing_portal/sessions": {
        **_inert("configuration flow_data locale"),
        "customer": Required(str),
        "return_url": _URL,
    },
    # Connect
    "POST /v1/accounts": {**_ACCOUNT, "country": str, "type": ("custom", "express", "standard")},
    "POST /v1/accounts/{account}": _ACCOUNT,
    "GET /v1/accounts": _LIST,
    "POST /v1/account_links": {
        "account": Required(str),
        "type": Required(("account_onboarding", "account_update")),
        "refresh_url": _URL,
        "return_url": _URL,
    },
    "POST /v1/transfers": {**_DESCRIBED, "transfer_group": str},
    "POST /v1/transfers/{transfer}/reversals": _META,
    "GET /v1/transfers": {**_LIST, "destination": str, "transfer_group": str},
    # Search
    "GET /v1/customers/search": _SEARCH,
    "GET /v1/payment_intents/search": _SEARCH,
    "GET /v1/prices/search": _SEARCH,
    "GET /v1/products/search": _SEARCH,
    "GET /v1/subscriptions/search": _SEARCH,
}
