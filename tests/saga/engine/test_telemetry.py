"""Each attempt has a log record and a span, and neither holds the user's data."""

import asyncio
import logging
import sys

import pytest
from opentelemetry import trace
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from tests.messages import assert_message

from sagaproof.saga import AsyncRuntime, Retry, Runtime, Tool

SECRET = "4242424242424242"


def charge_and_refund(kind, journal, on_charge=lambda: None):
    errors = [TimeoutError(SECRET)]

    def charge(card: str, *, key: str):
        on_charge()
        if errors:
            raise errors.pop()
        return {"card": card, "key": key}

    tool = Tool(charge, effect="compensable", undo=lambda _step: None, retry=Retry(wait_s=0))
    saga = kind([tool], journal=journal).start("order", goal=SECRET)
    wait = asyncio.run if kind is AsyncRuntime else lambda result: result
    wait(saga.call("charge", {"card": SECRET}, "pay"))
    wait(saga.give_up(SECRET))


@pytest.mark.parametrize("kind", [Runtime, AsyncRuntime])
def test_log_records_without_opentelemetry(kind, world, caplog, monkeypatch):
    monkeypatch.setitem(sys.modules, "opentelemetry.trace", None)
    caplog.set_level(logging.INFO, "sagaproof.saga")
    charge_and_refund(kind, world)
    lost, retried, undone = caplog.messages
    assert_message(lost, "'order'", "call charge", "'pay'", "attempt 1", "ambiguous", "TimeoutError")
    assert_message(retried, "'order'", "call charge", "'pay'", "attempt 2", "ok")
    assert_message(undone, "'order'", "undo charge", "'pay'", "attempt 1", "ok")
    assert {record.levelname for record in caplog.records} == {"INFO"}, "the harness reads higher levels"
    assert caplog.records[2].sagaproof["operation"] == "undo"
    assert SECRET not in repr([vars(record) for record in caplog.records])


@pytest.mark.parametrize("kind", [Runtime, AsyncRuntime])
def test_spans_lie_between_the_request_and_the_tool(kind, world, monkeypatch):
    monkeypatch.delenv("OTEL_SDK_DISABLED", raising=False)
    provider, exporter, inside = TracerProvider(shutdown_on_exit=False), InMemorySpanExporter(), []
    provider.add_span_processor(SimpleSpanProcessor(exporter))
    monkeypatch.setattr(trace, "get_tracer_provider", lambda: provider)
    with provider.get_tracer("app").start_as_current_span("request"):
        charge_and_refund(kind, world, lambda: inside.append(trace.get_current_span().name))
    *spans, request = exporter.get_finished_spans()
    assert [(span.name, span.attributes["saga.attempt"], span.status.is_ok) for span in spans] == [
        ("call charge", 1, False),
        ("call charge", 2, True),
        ("undo charge", 1, True),
    ]
    assert {span.parent.span_id for span in spans} == {request.context.span_id}
    assert inside == ["call charge"] * 2
    assert SECRET not in "".join(span.to_json() for span in spans)
