"""Serve REST fakes to any client in this process."""

import json
from contextlib import contextmanager

import httpx

from sagaproof._api.registry import systems
from sagaproof._intercept.dispatcher import Dispatcher
from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._world.system import dialect_of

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


def returning(schema, status="200", **more):
    return {"responses": {status: {"content": {"application/json": {"schema": schema}}}}, **more}


def with_fields(*names, **schemas):
    """The schema of an object that requires these texts, and these fields with their own schemas."""
    properties = {name: {"type": "string"} for name in names} | schemas
    return {"type": "object", "required": list(properties), "properties": properties}


def document(folder, paths, **more):
    path = folder / "shop.json"
    path.write_text(json.dumps({"openapi": "3.0.3", "paths": paths, **more}))
    return path


def notes(world):
    """What the fake has guessed, besides its note that it is not the vendor."""
    return dialect_of(world.shop).assumptions[1:]


def undone(world):
    """For each effect, the number of the one that it takes back."""
    return [effect.undoes for effect in world.state.standing.effects]
