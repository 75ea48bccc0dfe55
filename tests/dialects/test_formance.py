"""The Formance dialect, driven by Formance's SDK, which validates each response against its models."""

import pytest
from formance_sdk_python.models import ledger
from tests.dialects.support import formance, speaking, uncalled

from sagaproof._model.event import InvariantFailed


@pytest.fixture
def world():
    with speaking(ledger="formance") as world:
        yield world
    assert [event for event in world.state.log if isinstance(event, InvariantFailed)] == []


def post(*moves, asset="USD/2", key=None, **more):
    postings = [{"source": a, "destination": b, "amount": amount, "asset": asset} for a, b, amount in moves]
    body = {"metadata": {}, "postings": postings, **more}
    request = {"ledger": "main", "v2_post_transaction": body, "idempotency_key": key}
    return formance().create_transaction(request=request).v2_create_transaction_response.data


def revert(number, **more):
    response = formance().revert_transaction(request={"ledger": "main", "id": number, **more})
    return response.v2_create_transaction_response.data


def balances(address):
    request = {"ledger": "main", "request_body": {"$match": {"address": address}}}
    return formance().get_balances_aggregated(request=request).v2_aggregate_balances_response.data


def error_of(call, *args, **options):
    with pytest.raises(ledger.ErrorsV2ErrorResponse) as raised:
        call(*args, **options)
    return raised.value.status_code, raised.value.data.error_code.value


pytestmark = pytest.mark.filterwarnings(
    "ignore:.*DEPRECATED:DeprecationWarning"
)  # the SDK reads its own field


def test_every_operation_is_driven_by_the_sdk():
    assert uncalled(globals(), ledger="formance") == set()


def test_a_transaction_is_reverted_once(world):
    made = post(("world", "orders:1", 100), ("orders:1", "users:1", 90), ("orders:1", "fees", 10))
    assert (len(made.postings), balances("users:"), balances("world")) == (3, {"USD/2": 90}, {"USD/2": -100})

    reversal = revert(made.id)

    assert (reversal.postings[0].source, balances("users:1")) == ("fees", {"USD/2": 0})
    read = formance().get_transaction(request={"ledger": "main", "id": made.id})
    assert read.v2_get_transaction_response.data.reverted
    assert world.ledger.transfers["tr_1"]["status"] == "reversed"
    assert error_of(revert, made.id) == (400, "ALREADY_REVERT")
    assert error_of(revert, 99) == (404, "NOT_FOUND")


def test_only_world_is_overdrawn(world):
    funding = post(("world", "users:1", 100))
    post(("users:1", "shop", 60))

    assert (
        error_of(post, ("users:1", "shop", 41)) == error_of(revert, funding.id) == (400, "INSUFFICIENT_FUND")
    )
    revert(funding.id, force=True)
    assert world.ledger.accounts["users:1"]["credits"] == 160


def test_an_account_has_several_assets(world):
    for name in ("world", "users:1"):
        world.ledger.add_account(name)
    world.ledger.add_transfer(debit="users:1", credit="world", amount="5.00")
    post(("world", "users:1", 7), asset="COIN")

    account = formance().get_account(request={"ledger": "main", "address": "users:1", "expand": "volumes"})

    volumes = account.v2_account_response.data.volumes
    assert {asset: one.balance for asset, one in volumes.items()} == {"USD/2": 500, "COIN": 7}
    assert revert(1).postings[0].destination == "world"


def test_keys_and_references(world):
    move = ("world", "users:1", 100)
    first = post(move, key="k", reference="order-7", metadata={"order": "7"})
    post(move)
    world.clock.advance(400 * 86400)

    assert post(move, key="k", reference="order-7", metadata={"order": "7"}).id == first.id
    assert error_of(post, move, key="k") == (400, "VALIDATION")
    assert error_of(post, move, reference="order-7") == (409, "CONFLICT")
    both = {"$and": [{"$match": {"account": "users:"}}, {"$match": {"metadata[order]": "7"}}]}
    for query in ({"$match": {"reference": "order-7"}}, both):
        listed = formance().list_transactions(request={"ledger": "main", "request_body": query})
        assert [one.id for one in listed.v2_transactions_cursor_response.cursor.data] == [first.id]


def test_opposite_postings_restore_the_balances(world):
    post(("world", "users:1", 100))

    offset = post(("users:1", "world", 100))

    assert offset.post_commit_volumes["users:1"]["USD/2"].balance == 0
    assert [effect.undoes for effect in world.state.standing.effects] == [None, 0]


def test_invalid_postings(world):
    assert error_of(post) == (400, "NO_POSTINGS")
    assert (
        error_of(post, ("world", "users 1", 1)) == error_of(post, ("world", "a", -1)) == (400, "VALIDATION")
    )
    assert not world.ledger.entries
