"""Names and texts are matched by whole words."""

from collections.abc import Callable

import pytest

from sagaproof import _words


@pytest.mark.parametrize(
    ("question", "matching", "others"),
    [
        (_words.is_message, "send_sms client.sendSMS", "mechanisms mailboxes"),
        (_words.is_money_field, "orderTotal /order-totals subtotal AMOUNT price2", "totally accents"),
        (_words.is_id_field, "id order_id orderID order-ref", "paid monkey max_tokens id_type"),
        (_words.is_key_name, "key Idempotency-Key MessageDeduplicationId requestid", "api_key addedUp"),
        (_words.is_status_field, "STATUS payment_state paymentStatus", "estate status_text"),
        (_words.is_objection, "is_harmful policyViolations blocked offtopic", "harmless pharmacy blockchain"),
        (_words.mentions_trouble, "ValueError TIMED_OUT failures can't 503", "against terror ch_500"),
        (_words.is_handoff, "transfer_to_billing handOff", "is_transferable"),
        (_words.is_client, "jira_client PaymentGateway", "robot clients"),
    ],
)
def test_only_whole_words_match(question: Callable[[str], bool], matching: str, others: str) -> None:
    assert list(filter(question, f"{matching} {others}".split())) == matching.split()


@pytest.mark.parametrize(
    ("name", "meaning"),
    [
        ("CardError", "rejection"),
        ("DiscardError", "general"),
        ("CardinalityError", "general"),
        ("TimedOut", "timeout"),
        ("Unauthorized", "auth"),
        ("AuthorError", "general"),
        ("QuotationError", "general"),
        ("Http404", "not found"),
        ("HTTP5XXError", "server status"),
    ],
)
def test_the_words_of_an_exception_class_give_its_meaning(name: str, meaning: str) -> None:
    assert _words.meaning_of_error(name) == meaning
