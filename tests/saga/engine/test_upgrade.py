"""A saga behaves the same when a release with other messages resumes it."""

import pytest

from sagaproof.saga import Call, CallableDesk, Record, Retry, Runtime

ARGS = {"what": "x"}


def runtime_for(world, **options):
    credit = world.tool("credit", 4, undo=world.undo_by_ref)
    options = {"desk": world, "desk_retry": Retry(1), **options}
    return Runtime([credit, world.tool("mail", 5)], journal=world, **options)


def refusals(world):
    return [record.body for record in world.rows["order"] if record.kind == "note" and "text" in record.body]


def after_pivot(saga):
    saga.call("mail", ARGS, "m")
    return saga.call("credit", ARGS, "c")


def not_alone(saga):
    return saga.call_all([Call("mail", ARGS, "m"), Call("credit", ARGS, "c")])[0]


def credit_then_mail(saga):
    saga.call("credit", ARGS, "c")
    return saga.call("mail", ARGS, "m")


@pytest.mark.parametrize("has_why", [False, True], ids=["0.1.0", "current"])
@pytest.mark.parametrize(
    ("agent", "faults", "objection"),
    [
        (after_pivot, {}, None),
        (not_alone, {}, None),
        (credit_then_mail, {"credit": "lost"}, None),
        (credit_then_mail, {}, "over the limit"),
    ],
)
def test_a_reworded_refusal_is_not_journalled_again(world, agent, faults, objection, has_why):
    world.lasting = faults
    agent(runtime_for(world, before_pivot=lambda _: objection).start("order"))
    (body,) = refusals(world)
    older = {**body, "text": "an older message"}
    if not has_why:
        del older["why"]
    world.rows["order"] = [Record("note", older) if row.body == body else row for row in world.rows["order"]]

    (saga,) = runtime_for(world, before_pivot=lambda _: objection).recover()

    assert agent(saga).error == body["text"]
    assert refusals(world) == [older]


def test_each_reason_for_refusing_a_call_is_journalled_once(world):
    objections = iter(["no address", "no address", "no consent"])
    saga = runtime_for(world, before_pivot=lambda _: next(objections)).start("order")
    not_alone(saga)
    for _ in range(3):
        saga.call("mail", ARGS, "m")
    reasons = [body["why"] for body in refusals(world)]
    assert reasons == ["not-alone", "before-pivot: no address", "before-pivot: no consent"]


def test_a_pending_case_is_sent_again_as_it_was_journalled(world):
    world.lasting = {"desk": "lost"}
    saga = runtime_for(world).start("order")
    after_pivot(saga)
    saga.give_up()
    (package,) = (record.body["package"] for record in world.rows["order"] if record.kind == "case")
    package["title"] = "an older title"
    sent = []

    desk = CallableDesk(lambda case, key: sent.append((key, case.title, case.to_json())))
    runtime_for(world, desk=desk).recover()

    assert sent == [("order/case", "an older title", package)]
