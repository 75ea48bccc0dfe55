"""A test that misses its subject does not pass, and prints declarations that can be pasted."""

import textwrap
from contextlib import suppress
from unittest import mock

import httpx
import pytest
import respx
from tests.intercept.support import explored
from tests.messages import assert_message

from sagaproof import observed, write
from sagaproof._search.campaign import Status


class CloudError(Exception):
    pass


def launch(cloud):
    server = cloud.create_server("web")
    try:
        server.add_disk("data")
    except Exception:
        with suppress(Exception):
            cloud.delete_server(server.id)
        raise


def on_mock():
    cloud = mock.Mock(**{"create_server.return_value.id": "srv_1"})
    launch(cloud)


def run(test, saga, *systems):
    return explored(test, saga=saga, systems=list(systems), level="basic", faults=2)


def block_of(campaign):
    (text,) = [note for note in campaign.notes if "systems=[" in note]
    return textwrap.dedent(text.partition("\n")[2])


def pasted(campaign):
    """Evaluate the printed block, as Python would in a decorator."""
    names = {"observed": observed, "write": write, "CloudError": CloudError}
    return eval(f"dict({block_of(campaign)})", names)["systems"]


def mistakes(campaign):
    assert (campaign.errors, campaign.incomplete) == ([], [])
    return {one.cause.mistake for one in campaign.occurrences}


CREATE = write("create_server", undo="delete_server")


@pytest.mark.sampled(2)
@pytest.mark.parametrize(
    "systems",
    [
        [],
        [observed("cloud", writes=[CREATE])],
        [observed("mock:cloud", writes=[CREATE]), observed("mock:server", writes=[write("add_disk")])],
        [observed("cloud", writes=[CREATE, write("add_disks")])],
        [observed("clod", writes=[CREATE, write("add_disk")])],
        [observed("cloud", writes=[write("create_server", undo="delete_servr"), write("add_disk")])],
        [observed("cloud", writes=[write("create_server"), write("add_disk")])],
    ],
    ids=["nothing", "no later step", "other name", "typo", "no such variable", "typo in undo", "no undo"],
)
def test_a_wrong_declaration_does_not_pass_and_its_block_finds_the_bug(systems):
    first = run(on_mock, launch, *systems)

    assert first.status is not Status.CLEAN
    assert mistakes(run(on_mock, launch, *pasted(first))) == {"silent-compensation-failure"}


def test_the_reason_names_both_calls():
    systems = observed("mock:cloud", writes=[CREATE]), observed("mock:server", writes=[write("add_disk")])
    (reason,) = run(on_mock, launch, *systems).incomplete

    assert_message(reason.partition(" at ")[0], "add_disk of server", "cloud.create_server.add_disk")


def test_the_block_keeps_the_options_of_the_test():
    cloud = observed(
        "cloud",
        name="compute",
        errors={"status": CloudError},
        writes=[write("create_server", undo="delete_server", ref=lambda server: server.id)],
    )
    (again,) = pasted(run(on_mock, launch, cloud))

    assert (again.name, again.errors) == ("compute", {"status": CloudError})
    assert again.writes[0].ref(mock.Mock(id="srv_9")) == "srv_9"
    assert [str(one.route) for one in again.writes] == ["create_server", "create_server.add_disk"]


def careful(cloud, metrics):
    server = cloud.create_server("web")
    try:
        cloud.servers.update(server.id, size=2)
    except Exception:
        cloud.delete_server(server.id)
        raise
    metrics.counters.create("launched")


def test_a_shared_declaration_with_unused_writes_and_services_passes():
    def test():
        cloud, metrics = mock.Mock(), mock.Mock()
        careful(cloud, metrics)

    unused = [write("create_volume", undo="delete_volume"), write("networks.create")]
    cloud = observed("cloud", writes=[CREATE, write("servers.update", effect="convergent"), *unused])
    campaign = run(test, careful, cloud, observed("mailer", writes=[write("send_mail")]))

    assert campaign.status is Status.CLEAN
    assert not [note for note in campaign.notes if "systems=[" in note]


class FakeDesk:
    def __init__(self):
        self.held = []

    def reserve_room(self, room):
        self.held.append(room)
        return f"hold_{len(self.held)}"

    def release_room(self, _hold):
        self.held.pop()


def reserve_two(desk):
    first = desk.reserve_room("north")
    try:
        desk.reserve_room("south")
    except Exception:
        with suppress(Exception):
            desk.release_room(first)
        raise


def test_the_block_has_the_writes_of_a_handwritten_fake():
    def test():
        desk = FakeDesk()
        reserve_two(desk)

    assert mistakes(run(test, reserve_two, *pasted(run(test, reserve_two)))) == {
        "silent-compensation-failure"
    }


def connect(compute):
    port = httpx.post("https://network.test/ports", timeout=5).raise_for_status().json()
    try:
        compute.attach_port(port["id"])
    except Exception:
        with suppress(Exception):
            httpx.delete(f"https://network.test/ports/{port['id']}", timeout=5).raise_for_status()
        raise


def test_the_block_has_requests_and_mocks_together():
    def test():
        compute = mock.Mock()
        with respx.mock(assert_all_called=False) as router:
            router.post("https://network.test/ports").respond(201, json={"id": "port_1"})
            router.delete("https://network.test/ports/port_1").respond(204)
            connect(compute)

    assert mistakes(run(test, connect, *pasted(run(test, connect)))) == {"silent-compensation-failure"}


def test_the_block_pairs_an_undo_on_another_mock():
    def saga(compute, network):
        compute.attach_port_to_server("port_1", "vm-1")
        try:
            compute.restart_server("vm-1")
        except Exception:
            network.detach_port_from_server("port_1", "vm-1")
            raise

    def test():
        compute, network = mock.Mock(), mock.Mock()
        saga(compute, network)

    first = run(test, saga)

    assert 'undo="detach_port_from_server", undo_on="network"' in block_of(first)
    assert mistakes(run(test, saga, *pasted(first))) == set()


class Commands:
    @staticmethod
    def call(name, *args):
        raise NotImplementedError


def test_a_test_with_a_problem_is_not_told_to_declare_wrappers_or_helpers():
    def saga(cluster):
        server = Commands.call("create_server", "web")
        cluster.remember(server)
        Commands.call("add_disk", server)

    def test():
        cloud, cluster = mock.Mock(), mock.Mock()
        with mock.patch.object(Commands, "call", lambda name, *args: getattr(cloud, name)(*args)):
            saga(cluster)

    campaign = run(test, saga, observed("cloud", writes=[CREATE, write("add_disk")]))

    assert mistakes(campaign) == {"missing-compensation"}
    assert [note for note in campaign.notes if "systems=[" in note or "commands" in note.lower()] == []
