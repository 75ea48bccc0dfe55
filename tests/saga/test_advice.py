"""The product says when it is not needed, and is silent when it is."""

import pytest
from tests.messages import raises_message

from sagaproof.saga.advice import NO_LAST_WORD, NOTHING_WRITTEN, ONE_SYSTEM, ONLY_CONVERGENT, advice


@pytest.mark.parametrize(
    ("tools", "said"),
    [
        ([], [NOTHING_WRITTEN]),
        ([(1, "crm"), (1, "billing")], [NOTHING_WRITTEN]),
        ([(1, "crm"), (2, "crm"), (2, "billing")], [ONLY_CONVERGENT]),
        ([(2, "crm"), (3, "billing")], [NO_LAST_WORD]),
        ([(3, "crm"), (4, "crm")], [ONE_SYSTEM.format(system="crm")]),
        ([(2, "crm"), (2, "crm")], [ONLY_CONVERGENT, ONE_SYSTEM.format(system="crm")]),
        ([(3, "crm"), (4, "billing"), (5, "mail")], []),
        ([(3, "crm"), (5, "mail")], []),
        ([(3, None), (4, None)], []),
        ([(3, "crm"), (4, None)], []),
        ([(1, "mail"), (4, "billing")], []),
    ],
)
def test_advice(tools: list[tuple[int, str | None]], said: list[str]) -> None:
    assert advice(iter(tools)) == said


def test_effect_classes_may_be_given_by_name():
    assert advice([("read", None), ("convergent", None)]) == advice([(1, None), (2, None)]) != []
    assert advice([("compensable", "a"), ("irreversible", "b")]) == []
    with raises_message(ValueError, "'final'", "'irreversible'"):
        advice([("final", None)])
