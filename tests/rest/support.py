"""Serve REST fakes to any client in this process."""

from contextlib import contextmanager

import httpx

from sagaproof._api.registry import systems
from sagaproof._intercept.dispatcher import Dispatcher
from sagaproof._intercept.world_handle import WorldHandle

URL = "https://api.shop.test"
HTTP = httpx.Client(base_url=URL)


@contextmanager
def serving(*specs, **dialects):
    world = WorldHandle(systems(specs, dialects))
    with Dispatcher(world.state.systems, lambda: world.gate):
        yield world


def effects(world):
    return [effect.operation for effect in world.state.standing.effects]


def send(method, path, **body):
    return HTTP.request(method, path, json=body or None).raise_for_status().json()
