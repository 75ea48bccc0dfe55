"""Mocks whose results do not show which object an undo is for: one id for all, or several ids for one."""

from unittest.mock import MagicMock, Mock

import pytest
from tests.intercept.support import explored, findings

from sagaproof import observed, write

RESULTS = {
    "one mock": None,
    "new mocks": lambda _name: Mock(),
    "new ids": lambda name: Mock(id=f"vol_1{name}"),
}
UNDOS = {
    "by id": lambda cloud, volume: cloud.delete(volume.id),
    "by object": lambda cloud, volume: cloud.delete(volume),
    "by method": lambda _cloud, volume: volume.delete(),
}


def rolled_back(result, undo, *, order=reversed, names="ab", **declared):
    def saga(cloud):
        volumes = [cloud.create(name) for name in names]
        try:
            cloud.finish()
        except Exception:
            for volume in order(volumes):
                undo(cloud, volume)
            raise

    def test():
        cloud = MagicMock(**{"create.side_effect": result})
        saga(cloud)

    cloud = observed("cloud", writes=[write("create", undo="delete", **declared), write("finish")])
    return explored(test, "cloud.finish.1=422", saga=saga, systems=[cloud], level="basic")


def judged_orders(campaign):
    count = campaign.checks["reverse-order"]
    return count.held - count.vacuous + count.violated


def is_warned_of(campaign):
    return any("cloud.create returned the same id" in notice.text for notice in campaign.notices)


@pytest.mark.parametrize("order", [reversed, list])
@pytest.mark.parametrize("undo", UNDOS)
def test_a_pass_claims_no_order_if_both_steps_have_one_result(undo, order):
    campaign = rolled_back(RESULTS["one mock"], UNDOS[undo], order=order)

    assert (findings(campaign), judged_orders(campaign), is_warned_of(campaign)) == (set(), 0, True)


@pytest.mark.parametrize("result", ["new mocks", "new ids"])
@pytest.mark.parametrize("undo", UNDOS)
def test_different_results_have_an_order(undo, result):
    correct = rolled_back(RESULTS[result], UNDOS[undo])
    wrong = rolled_back(RESULTS[result], UNDOS[undo], order=list)

    assert (findings(correct), judged_orders(correct), is_warned_of(correct)) == (set(), 1, False)
    assert findings(wrong) == {"reverse-order cloud.finish.1=422"}


def test_equal_requests_may_have_one_result():
    assert not is_warned_of(rolled_back(RESULTS["one mock"], UNDOS["by id"], names="aa"))


def test_an_id_that_the_saga_has_chosen_is_no_fault_of_the_mock():
    requests = [{"id": "vol_1", "size": size} for size in ("small", "large")]
    campaign = rolled_back(dict, lambda cloud, volume: cloud.delete(volume["id"]), names=requests)

    assert not is_warned_of(campaign)


@pytest.mark.parametrize(
    ("field", "declared", "is_problem"),
    [
        ("VolumeArn", {}, False),
        ("VolumeId", {"ref": "VolumeId"}, False),
        ("VolumeArn", {"ref": "VolumeId"}, True),
    ],
)
def test_any_id_of_a_response_names_its_object_unless_one_is_declared(field, declared, is_problem):
    response = {"VolumeId": "vol-1", "VolumeArn": "arn:aws:ec2:us-east-1:123456789012:volume/vol-1"}

    campaign = rolled_back(
        lambda _name: response, lambda cloud, made: cloud.delete(VolumeId=made[field]), names="a", **declared
    )

    assert bool(findings(campaign)) is is_problem
