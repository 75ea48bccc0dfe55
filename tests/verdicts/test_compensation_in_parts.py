"""A compensation may take several calls, and no verdict depends on what its methods are called."""

from contextlib import suppress

import httpx
import pytest
from tests.campaigns import explored, problems
from tests.messages import raises_message

from sagaproof import explore, observed, write
from sagaproof.errors import UsageError

REJECTED = "cloud.boot.1=422"


class Cloud:
    def __init__(self):
        self.count = 0

    def add_disk(self, size):
        self.count += 1
        return f"disk_{self.count}_{size}"

    def detach(self, disk):
        pass

    def destroy(self, disk):
        self.count += 1
        return f"job_{self.count}_{disk}"

    def boot(self):
        pass


CLOUD = observed(
    Cloud, writes=[write("add_disk", undo=["detach", "destroy"]), write("boot", effect="irreversible")]
)


def provisioning(*undos, swallows=False, sizes=(10,), **options):
    def provision():
        cloud = Cloud()
        disks = [cloud.add_disk(size) for size in sizes]
        try:
            cloud.boot()
        except Exception:
            for disk in reversed(disks):
                for undo in undos:
                    with suppress(*[Exception] * swallows):
                        getattr(cloud, undo)(disk)
            raise

    @explore(saga=provision, systems=[CLOUD], **options)
    def test():
        provision()

    return test


@pytest.mark.parametrize("level", ["basic", "strict"])
@pytest.mark.parametrize("sizes", [(10,), (10, 20)])
def test_both_calls_are_one_compensation(level, sizes):
    campaign = explored(provisioning("detach", "destroy", sizes=sizes, level=level), REJECTED)
    assert problems(campaign) == set()
    assert campaign.replayed.residue == []


@pytest.mark.parametrize("undo", ["detach", "destroy"])
def test_one_call_alone_is_incomplete(undo):
    assert problems(explored(provisioning(undo), REJECTED)) == {"incomplete-compensation"}


@pytest.mark.parametrize("undo", ["detach", "destroy"])
def test_failure_of_either_call_is_a_failed_compensation(undo):
    plan = f"{REJECTED},cloud.{undo}.1=503"
    campaign = explored(provisioning("detach", "destroy", swallows=True), plan)
    assert problems(campaign) == {"silent-compensation-failure"}
    assert {found.cause.operation for found in campaign.occurrences} == {f"cloud.{undo}"}


def test_repeating_one_of_the_calls_is_a_double_compensation():
    campaign = explored(provisioning("detach", "destroy", "destroy"), REJECTED)
    assert problems(campaign) == {"double-compensation"}


def test_each_route_may_name_the_object_in_its_own_way():
    def app(_environ, start_response):
        start_response("200 OK", [("content-type", "application/json")])
        return [b'{"id": "ch_41"}']

    def saga():
        with httpx.Client(base_url="https://pay.test") as client:
            charge = client.post("/charges").json()["id"]
            client.post(f"/charges/{charge}/void")
            client.post("/refunds", json={"charge": charge})

    undo = ["POST /charges/{id}/void", "POST /refunds"]
    pay = observed("https://pay.test", app=app, writes=[write("POST /charges", undo=undo, by="charge")])
    history = explored(explore(systems=[pay])(saga), "").replayed
    assert [effect.undoes for effect in history.effects] == [None, 0, 0]
    assert history.residue == []


@pytest.mark.parametrize(
    ("undo", "named"),
    [
        ([], "write('add_disk')"),
        (["detach", "detach"], "undo=['detach', 'detach']"),
        (["add_disk", "detach"], "undo=['add_disk', 'detach']"),
        (["detach", 7], "7"),
    ],
)
def test_invalid_list_of_undos(undo, named):
    with raises_message(UsageError, named):
        write("add_disk", undo=undo)


def verdicts_with(names, *, takes_back):
    """Explore one saga over a service whose methods have these names."""
    create, add, read, delete, send = names
    calls = []
    service = type(
        "Carts",
        (),
        {
            create: lambda _self, cart_id: cart_id,
            add: lambda _self, cart_id, sku: calls.append((cart_id, sku)),
            read: lambda _self: 3,
            delete: lambda _self, cart_id: calls.append(cart_id),
            send: lambda _self: None,
        },
    )

    def saga():
        carts = service()
        getattr(carts, create)("c1")
        try:
            getattr(carts, add)("c1", "mug")
            getattr(carts, add)("c1", "lamp")
            getattr(carts, read)()
            getattr(carts, send)()
        except Exception:
            if takes_back:
                getattr(carts, delete)("c1")
            raise

    writes = [
        write(create, undo=delete),
        write(add, undo=delete, ref="cart_id"),
        write(send, effect="irreversible"),
    ]

    @explore(saga=saga, systems=[observed(service, writes=writes, reads=[read])])
    def test():
        saga()

    def numbered(text):
        for number, name in enumerate(names):
            text = text.replace(f"carts.{name}.", f"carts.{number}.")
        return text

    campaign = explored(test)
    found = {(finding.check, numbered(str(finding.plan))) for finding in campaign.findings}
    return found, problems(campaign), campaign.runs, len(campaign.warnings)


@pytest.mark.sampled(1)
@pytest.mark.parametrize("takes_back", [False, True])
@pytest.mark.parametrize(
    "names",
    [("aa", "bb", "cc", "dd", "ee"), ("delete", "get", "send", "create", "refund")],
    ids=["meaningless", "misleading"],
)
def test_verdicts_do_not_depend_on_the_names_of_methods(names, takes_back):
    usual = verdicts_with(("create", "add", "get", "delete", "send"), takes_back=takes_back)
    assert ("missing-compensation" in usual[1]) is not takes_back
    assert verdicts_with(names, takes_back=takes_back) == usual
