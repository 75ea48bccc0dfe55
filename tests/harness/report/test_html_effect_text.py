"""The page says what a call did in plain words, and does not name the harness's own table."""

import pytest

from sagaproof._report.html.effect_text import plain_effect


@pytest.mark.parametrize(
    ("stored", "shown"),
    [
        ("applied: effects ch_1 added", "took effect: ch_1"),
        ("applied: effects ch_1 removed", "took effect: undid ch_1"),
        ("applied x2: effects a b added; effects c added", "took effect 2 times: a b; c"),
        ("applied: notes n_1 removed; 1 more", "took effect: removed n_1 from notes; 1 more"),
        ("applied: notes n_1 added", "took effect: added n_1 to notes"),
        ("applied: tickets 7 status open -> added", "took effect: tickets 7 status open -> added"),
        ("timeout; applied: effects ch_1 added", "timeout; took effect: ch_1"),
        ("not applied", "not applied"),
        ("", ""),
    ],
)
def test_a_stored_effect_is_reworded(stored: str, shown: str) -> None:
    assert plain_effect(stored) == shown
