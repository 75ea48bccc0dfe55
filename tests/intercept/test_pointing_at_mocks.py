"""A test names its mock by what it has: a variable, a fixture, an object or the target of a patch."""

import asyncio
import logging
import shutil
import sys
from contextlib import ExitStack, suppress
from types import SimpleNamespace
from unittest import mock

import httpx
import pytest
import respx
from tests.intercept.support import explored
from tests.messages import raises_message

from sagaproof import explore, observed, write
from sagaproof._api.campaigns import campaign_of_call
from sagaproof._api.explored_test import exploration_of
from sagaproof._api.registry import systems
from sagaproof.errors import UsageError

HERE = "pointed_at"
WRITES = [write("create_server", undo="delete_server"), write("add_disk")]


@pytest.fixture(autouse=True)
def importable(monkeypatch):
    monkeypatch.setitem(sys.modules, HERE, sys.modules[__name__])


def problems(test, saga, *services, **options):
    campaign = explored(test, saga=saga, systems=list(services), level="basic", faults=2, **options)
    assert (campaign.errors, campaign.incomplete) == ([], [])
    return {(one.cause.mistake, one.cause.step) for one in campaign.occurrences}


def forgetful(cloud):
    cloud.create_server("web").add_disk("data")


def careful(cloud):
    server = cloud.create_server("web")
    try:
        server.add_disk("data")
    except Exception:
        cloud.delete_server(server.id)
        raise


class Cloud:
    def create_server(self, name):
        raise NotImplementedError

    def delete_server(self, server_id):
        raise NotImplementedError


class FakeServer:
    id = "srv_1"

    def add_disk(self, name):
        self.disk = name


class FakeCloud:
    def create_server(self, _name):
        return FakeServer()

    def delete_server(self, server_id):
        pass


client = None
SHARED = mock.Mock()


def in_variable(saga):
    def test():
        cloud = mock.Mock()
        saga(cloud)

    return test, "cloud"


def with_unlinked_result(saga):
    def test():
        cloud = mock.Mock()
        cloud.create_server.side_effect = lambda _: mock.Mock(name="server", id="srv_1")
        saga(cloud)

    return test, "cloud"


def with_handwritten_result(saga):
    def test():
        cloud = mock.Mock(**{"create_server.return_value": FakeServer()})
        saga(cloud)

    return test, "cloud"


def in_attribute(saga):
    def test():
        manager = SimpleNamespace(cloud=mock.Mock())
        saga(manager.cloud)

    return test, "manager.cloud"


def as_object(saga):
    return lambda: saga(SHARED), SHARED


def patched_class(saga):
    @mock.patch(f"{HERE}.Cloud")
    def test(*_):
        saga(Cloud())

    return test, f"{HERE}.Cloud"


def patched_with_autospec(saga):
    def test():
        with mock.patch(f"{HERE}.Cloud", autospec=True):
            saga(Cloud())

    return test, f"{HERE}.Cloud"


def patched_attribute(saga):
    def test():
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(f"{HERE}.client", mock.Mock())
            saga(client)

    return test, f"{HERE}.client"


WAYS = [
    *(in_variable, with_unlinked_result, with_handwritten_result, in_attribute, as_object),
    *(patched_class, patched_with_autospec, patched_attribute),
]


@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize(
    ("saga", "expected"), [(careful, set()), (forgetful, {("missing-compensation", "cloud.create_server")})]
)
def test_the_mock_and_what_it_returns_get_faults(way, saga, expected):
    test, target = way(saga)

    assert problems(test, saga, observed(target, writes=WRITES, name="cloud")) == expected


@pytest.mark.parametrize(("saga", "count"), [(careful, 0), (forgetful, 1)])
def test_the_result_of_a_handwritten_fake_is_named_by_its_path(saga, count):
    def test():
        cloud = FakeCloud()
        saga(cloud)

    cloud = observed("cloud", writes=[WRITES[0], write("create_server.add_disk")])

    assert len(problems(test, saga, cloud)) == count


def test_a_function_that_is_patched_in_for_a_class_covers_what_it_returns():
    def saga():
        forgetful(Cloud())

    def test():
        with mock.patch(f"{HERE}.Cloud", lambda: mock.Mock(name="unlinked")):  # noqa: PT008
            saga()

    assert problems(test, saga, observed(f"{HERE}.Cloud", writes=WRITES)) == {
        ("missing-compensation", "cloud.create_server")
    }


def test_a_body_without_saga_may_make_and_patch_its_mock():
    def test():
        with mock.patch(f"{HERE}.client"):
            forgetful(client)

    campaign = explored(test, systems=[observed(f"{HERE}.client", writes=WRITES)], level="basic")

    assert {one.cause.mistake for one in campaign.occurrences} == {"missing-compensation"}


def test_an_async_test_keeps_its_variables_while_a_task_runs_the_saga():
    async def saga(cloud):
        server = await cloud.create_server("web")
        await server.add_disk("data")

    async def test():
        cloud = mock.AsyncMock()
        await asyncio.create_task(saga(cloud))

    assert ("missing-compensation", "cloud.create_server") in problems(
        test, saga, observed("cloud", writes=WRITES)
    )


def charge(cents):
    raise NotImplementedError


def refund(charge_id):
    raise NotImplementedError


def ship():
    raise NotImplementedError


def sell():
    paid = charge(500)
    try:
        ship()
    except Exception:
        with suppress(Exception):
            refund(paid)
        raise


@pytest.mark.parametrize("target", [HERE, f"{HERE}.charge"])
def test_patched_functions_of_one_module_are_one_service(target):
    def test():
        with (
            mock.patch(f"{HERE}.charge", return_value="ch_1"),
            mock.patch(f"{HERE}.refund", autospec=True),
            mock.patch(f"{HERE}.ship", lambda: None),  # noqa: PT008
        ):
            sell()

    shop = observed(target, writes=[write("charge", undo="refund"), write("ship")])

    assert problems(test, sell, shop) == {("silent-compensation-failure", f"{HERE}.charge")}


class Manager:
    def remember(self, server):
        self.server = server

    def launch(self):
        self.remember(self._create())
        self._boot(self.server)

    def _create(self): ...
    def _boot(self, server): ...
    def _destroy(self, server): ...


def test_an_object_of_the_application_may_have_patched_methods():
    def test():
        manager = Manager()
        with mock.patch.object(manager, "_create") as _created, mock.patch.object(manager, "_boot"):
            manager.launch()

    service = observed("manager", writes=[write("_create", undo="_destroy"), write("_boot")])
    draft = explored(test, saga=Manager.launch, systems=[], level="basic")

    assert problems(test, Manager.launch, service) == {("missing-compensation", "manager._create")}
    assert 'observed("manager", writes=[\n            write("_create")' in draft.notes[-1]


def test_functions_in_variables_are_one_service():
    def saga(reserve, release, pay):
        held = reserve("lamp")
        try:
            pay(5)
        except Exception:
            with suppress(Exception):
                release(held)
            raise

    def test():
        reserve, release, pay = mock.Mock(return_value="r_1"), mock.Mock(), mock.Mock()
        saga(reserve, release, pay)

    shop = observed("reserve", writes=[write("reserve", undo="release"), write("pay")])

    assert problems(test, saga, shop) == {("silent-compensation-failure", "reserve.reserve")}


def test_a_patched_function_of_the_standard_library_can_be_a_write():
    def saga():
        shutil.copytree("a", "b")
        shutil.move("c", "d")

    def test():
        with mock.patch("shutil.copytree"), mock.patch("shutil.move"):
            saga()

    files = observed("shutil", writes=[write("copytree", undo="rmtree"), write("move")])

    assert problems(test, saga, files) == {("missing-compensation", "shutil.copytree")}


@pytest.mark.parametrize("read", ["get_server", "wait_for_server"])
def test_a_read_of_the_mock_fails_without_being_declared(read):
    def saga(cloud):
        getattr(cloud, read)(cloud.create_server("web").id)

    test, target = in_variable(saga)

    assert problems(test, saga, observed(target, writes=WRITES[:1])) == {
        ("missing-compensation", "cloud.create_server")
    }


def test_a_variable_may_be_named_aws():
    def test():
        aws = mock.Mock()
        forgetful(aws)

    draft = explored(test, saga=forgetful, systems=[], level="basic")

    assert problems(test, forgetful, observed("aws", writes=WRITES)) == {
        ("missing-compensation", "aws.create_server")
    }
    assert 'observed("aws", writes=[\n            write("create_server")' in draft.notes[-1]
    assert observed("aws", writes=[write("s3.PutObject")]).is_aws


def test_a_clean_up_that_stops_at_its_first_failure_is_found_with_its_set_up():
    def saga(cloud):
        server, key = cloud.create_server("web"), cloud.create_key("web")
        cloud.delete_key(key.id)
        cloud.delete_server(server.id)

    test, target = in_variable(saga)
    cloud = observed(target, writes=[WRITES[0], write("create_key", undo="delete_key")])
    campaign = explored(test, "cloud.delete_key.1=503", saga=saga, systems=[cloud], level="basic")

    assert [one.cause.mistake for one in campaign.occurrences] == ["rollback-stops"]


def test_a_host_keeps_its_meaning():
    assert observed("shop.test", writes=[write("POST /charges")]).is_http
    assert observed("shop.test").is_http
    assert observed("shop.client", writes=[write("charge")]).name == "client"


# Which step an undo is for


def logged(undo, *args):
    try:
        undo(*args)
    except Exception:
        logging.getLogger(__name__).exception("could not undo %s", args)


RESULTS = {
    "one object": None,
    "ids": lambda name: mock.Mock(id=f"srv_1{name}"),
    "no ids": lambda _: mock.Mock(),
}
ARGUMENTS = {
    "object": lambda server, _: server,
    "id": lambda server, _: server.id,
    "name": lambda _, name: name,
}


def two_servers(argument, delete, results):
    def saga(cloud):
        with ExitStack() as undos:
            servers = []
            for name in ("a", "b"):
                servers.append((cloud.create_server(name), name))
                undos.callback(delete, cloud, servers)
            cloud.add_disk(argument(*servers[0]))
            cloud.wait_for_all()
            undos.pop_all()

    def test():
        cloud = mock.Mock(**{"create_server.side_effect": results})
        saga(cloud)

    return test, saga


@pytest.mark.sampled(3)
@pytest.mark.parametrize("results", RESULTS.values(), ids=RESULTS)
@pytest.mark.parametrize("argument", ARGUMENTS.values(), ids=ARGUMENTS)
def test_an_undo_removes_an_object_with_its_later_changes(argument, results):
    def delete(cloud, servers):
        logged(cloud.delete_server, argument(*servers.pop()))

    cloud = observed("cloud", writes=[WRITES[0], write("add_disk", undo="delete_server")])

    assert problems(*two_servers(argument, delete, results), cloud) == set()


@pytest.mark.sampled(2)
@pytest.mark.parametrize("results", ["ids", "no ids"])
@pytest.mark.parametrize(
    ("pick", "mistakes"),
    [
        (lambda servers: servers.pop(), set()),
        (lambda servers: servers.pop(0), {"wrong-compensation-order"}),
        (lambda servers: servers[-1], {"missing-compensation", "ineffective-compensation"}),
    ],
    ids=["right", "oldest first", "the same twice"],
)
def test_an_undo_that_is_called_on_a_result_is_for_the_step_that_returned_it(pick, mistakes, results):
    def delete(_, servers):
        logged(pick(servers)[0].delete)

    cloud = observed(
        "cloud", writes=[write("create_server", undo="delete"), write("add_disk", effect="convergent")]
    )
    found = {
        mistake for mistake, _ in problems(*two_servers(ARGUMENTS["id"], delete, RESULTS[results]), cloud)
    }

    assert found <= mistakes
    assert bool(found) == bool(mistakes)


def test_an_undo_for_a_part_of_an_object_leaves_the_other_part():
    def saga(cloud):
        cloud.reserve_seat("o-7")
        cloud.reserve_meal("o-7")
        try:
            cloud.get_ticket("o-7")
        except Exception:
            cloud.release("o-7", "meal")
            raise

    test, target = in_variable(saga)
    airline = observed(
        target, writes=[write("reserve_seat", undo="release"), write("reserve_meal", undo="release")]
    )
    campaign = explored(test, "cloud.read.1=503", saga=saga, systems=[airline], level="basic")

    assert [one.cause.mistake for one in campaign.occurrences] == ["missing-compensation"]


def replace_key(iam, deleted):
    key = iam.create_key(User="ann")["Key"]["KeyId"]
    try:
        iam.tag_keys(Resources=[key])
        iam.get_policy()
    except Exception:
        iam.delete_key(User="ann", KeyId=deleted or key)
        raise


@pytest.mark.parametrize(("deleted", "is_undone"), [(None, True), ("old", False)])
def test_an_id_deep_in_a_response_names_the_object(deleted, is_undone):
    def test():
        iam = mock.Mock(**{"create_key.return_value": {"Key": {"KeyId": "new"}}})
        replace_key(iam, deleted)

    iam = observed(
        "iam", writes=[write("create_key", undo="delete_key"), write("tag_keys", undo="delete_key")]
    )
    found = {step for _, step in problems(test, replace_key, iam)}

    assert ("iam.create_key" not in found, not found) == (is_undone, is_undone)


# Undos on another service


def connect(compute, network, undo):
    port = compute.attach_port("vm-1")
    try:
        compute.reboot("vm-1")
    except Exception:
        undo(compute, network, port["id"])
        raise


def over_http(_compute, _network, port):
    httpx.delete(f"https://network.test/ports/{port}", timeout=5).raise_for_status()


def connecting(undo):
    def test():
        compute, network = mock.Mock(**{"attach_port.return_value": {"id": "port_1"}}), mock.Mock()
        with respx.mock(assert_all_called=False) as router:
            router.delete("https://network.test/ports/port_1").respond(204)
            connect(compute, network, undo)

    return test


@pytest.mark.parametrize(
    ("route", "server", "undo"),
    [
        ("delete_port", "network", lambda _, network, port: network.delete_port(port)),
        ("DELETE /ports/{id}", "https://network.test", over_http),
        ("DELETE /ports/{id}", observed("https://network.test", writes=[write("POST /nets")]), over_http),
    ],
    ids=["mock", "address", "declared"],
)
@pytest.mark.parametrize("is_swallowed", [False, True])
def test_an_undo_on_another_service_compensates_and_can_fail(route, server, undo, is_swallowed):
    def maybe_swallowed(*arguments):
        with suppress(*[Exception] * is_swallowed):
            undo(*arguments)

    compute = observed("compute", writes=[write("attach_port", undo=route, undo_on=server), write("reboot")])

    assert problems(connecting(maybe_swallowed), connect, compute) == (
        {("silent-compensation-failure", "compute.attach_port")} if is_swallowed else set()
    )


def test_an_undo_that_goes_to_the_wrong_service_is_none():
    compute = observed(
        "compute", writes=[write("attach_port", undo="delete_port", undo_on="network"), write("reboot")]
    )
    test = connecting(lambda compute, _, port: compute.delete_port(port))
    campaign = explored(test, saga=connect, systems=[compute], level="basic")

    assert [one.cause.mistake for one in campaign.occurrences] == ["missing-compensation"]


def test_a_route_belongs_to_one_service():
    compute = observed("compute", writes=[write("attach_port", undo="delete_port", undo_on="network")])
    network = observed("network", writes=[write("create_port", undo="delete_port")])

    with raises_message(UsageError, "attach_port", "network", "delete_port"):
        systems([compute, network])


def test_undo_on_needs_an_undo():
    with raises_message(UsageError, "attach_port", "undo_on="):
        write("attach_port", undo_on="network")


def test_a_fixture_that_returns_nothing_is_an_error():
    @explore(saga=forgetful, systems=[observed(fixture="cloud", writes=WRITES)])
    def test(cloud):
        forgetful(cloud or mock.Mock())

    [error] = campaign_of_call(exploration_of(test), (), {"cloud": None}).errors

    assert "has no method 'create_server'" in error
