"""Sagas on the real server survive SIGKILLs of their workers, judged by the log of the service.

The service kills the worker whose request it is serving, so that every kill hits a call in flight.
"""

import asyncio
import json
import os
import random
import signal
import subprocess
import sys
import threading
from collections import Counter, defaultdict
from contextlib import suppress
from datetime import timedelta
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest
from temporalio.client import Client
from tests.seeds import seed_or

AT_ONCE = 20
EFFECTS = {
    "completed": ["reserve", "charge", "ship"],
    "compensated": ["reserve", "charge", "refund", "release"],
}


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        with suppress(ConnectionError, json.JSONDecodeError):  # its sender was killed
            answer = self.server.answer(**json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
            self.wfile.write(f"HTTP/1.0 200 OK\r\n\r\n{json.dumps(answer)}".encode())


class Service(HTTPServer):
    request_queue_size = 128

    def __init__(self, worker_arguments, sagas, kills, seed):
        super().__init__(("127.0.0.1", 0), Handler)
        self.random = random.Random(seed)
        self.undeliverable = set(self.random.sample(range(sagas), sagas // 3))
        # Counts only the requests of live workers, of which each saga makes about three or more.
        self.fatal = set(self.random.sample(range(sagas * 3 - 3), kills))
        self.requests = 0
        self.effects = defaultdict(list)
        self.applied = set()
        self.fenced = {}
        self.kills = []
        self.workers = {}
        self.worker_arguments = worker_arguments

    def start_worker(self):
        worker = subprocess.Popen(
            [sys.executable, "-m", "tests.saga.temporal.kill_worker", *self.worker_arguments],
            cwd=Path(__file__).parents[3],
            env={**os.environ, "SERVICE_PORT": str(self.server_port)},
            stdin=subprocess.PIPE,
        )
        self.workers[worker.pid] = worker

    def kill(self, pid):
        with self.workers.pop(pid) as worker:
            worker.kill()
        return worker.returncode

    def answer(self, operation, order, key, pid):
        if pid in self.workers:
            self.requests += 1
            if self.requests - 1 in self.fatal:
                fate = self.random.choice(["applied", "lost"])
                self.kills.append((operation, fate, self.kill(pid)))
                self.start_worker()
                if fate == "lost":
                    return None
        return self.apply(operation, order, key)

    def apply(self, operation, order, key):
        if operation == "fence":
            self.fenced[key] = order
            return key in self.applied
        if operation == "ship" and (order in self.undeliverable or key in self.fenced):
            return False
        if operation == "ship" or key not in self.applied:
            self.effects[order].append(operation)
        self.applied.add(key)
        return True


async def run_sagas(address, queue, count):
    client = await Client.connect(address)
    room = asyncio.Semaphore(AT_ONCE)

    async def run(order):
        async with room:
            return await client.execute_workflow(
                "Sale", order, id=f"sale-{order}", task_queue=queue, task_timeout=timedelta(seconds=3)
            )

    async with asyncio.timeout(120 + 4 * count):
        return await asyncio.gather(*map(run, range(count)))


@pytest.mark.parametrize(
    ("sagas", "workers", "kills"),
    [
        pytest.param(6, 2, 2, marks=pytest.mark.integration),
        pytest.param(200, 3, 50, marks=pytest.mark.soak),
    ],
)
@pytest.mark.seeded
def test_nothing_is_lost_or_duplicated(address, sagas, workers, kills):
    queue = f"sales-{sagas}"
    with Service([address, queue], sagas, kills, seed_or(41)) as service:
        threading.Thread(target=service.serve_forever, daemon=True).start()
        try:
            for _ in range(workers):
                service.start_worker()
            statuses = asyncio.run(run_sagas(address, queue, sagas))
        finally:
            service.shutdown()
            for pid in list(service.workers):
                service.kill(pid)
    print(Counter(statuses), Counter(kill[:2] for kill in service.kills))  # noqa: T201

    assert [code for _, _, code in service.kills] == [-signal.SIGKILL] * kills
    assert service.effects == {order: EFFECTS.get(status) for order, status in enumerate(statuses)}
    # A saga is compensated only if its shipment was rejected, or was lost in a kill and then fenced.
    lost = {order for key, order in service.fenced.items() if key not in service.applied}
    compensated = {order for order, status in enumerate(statuses) if status == "compensated"}
    assert compensated == service.undeliverable | lost
