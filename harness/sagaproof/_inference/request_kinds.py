"""Work out what a request does: from its response and its data first, and only then from its name."""

from sagaproof._checks.rules.trial import Kind
from sagaproof._inference.recording import RecordedRequest
from sagaproof._inference.snapshots import snapshot
from sagaproof._inference.undos import new_ids, sent_values
from sagaproof._inference.write_watcher import is_guessed_write, looks_like_read
from sagaproof._intercept.function_calls import fails_like_a_client, source_behind
from sagaproof._wire.aws import aws_operation
from sagaproof._wire.messages import AWS, Effect
from sagaproof._wire.normalize import is_mock, leaves
from sagaproof._words import (
    STATUS_FIELDS,
    effect_of,
    is_idempotency_key,
    is_money_field,
    is_question,
    is_relation,
    is_repeatable,
    is_undo,
    meaning_of_error,
    nouns_of,
    removals_of,
    verb_of,
    words_of,
)


def kind_of(call: RecordedRequest) -> Kind:
    """Return what a call does."""
    target = call.request.target
    if not call.is_write:
        return Kind.READ
    last_part = call.route.rstrip("/").rpartition("/")[2].rpartition(".")[2]
    if target.method == "DELETE" or (call.is_update and is_undo(last_part)):
        return Kind.REMOVAL
    if is_upsert(call):
        return Kind.UPDATE
    is_named_so = any(removals_of(last_part)) and not target.method
    return Kind.CREATION if shows_creation(call) or is_named_so else Kind.WRITE


def shows_creation(call: RecordedRequest) -> bool:
    """Whether the response has the status 201, or an object whose id the request did not have."""
    if call.response is None:
        return False
    result = call.response.decoded()
    own_id = result.get("id") if type(result) is dict else None
    if str(own_id) in {value for _, value in sent_values(call, call.route)}:
        return False
    return call.response.status == 201 or bool(new_ids(call))


def is_upsert(call: RecordedRequest) -> bool:
    """Whether a repetition of a write probably changes nothing more."""
    method = call.request.target.method
    if method in {"PUT", "PATCH", "DELETE"} or not call.is_update:
        return call.is_update
    is_created = call.response is not None and call.response.status == 201
    # `start_transfer` begins like a change of state, but it moves the sum that it is given.
    last_word = words_of(call.path)[-1]
    moves_money = _has_amount(call) and bool(verb_of(last_word)) and not is_repeatable(last_word)
    return not (is_created or moves_money)


def is_mere_guess(call: RecordedRequest) -> bool:
    """Whether a write is named like a read, or is a mock of which nothing shows that it reaches a system."""
    if looks_like_read(call.request.target):
        return call.is_write
    if not is_guessed_write(call.request.target) or fails_like_a_client(call.request):
        return False
    # A verb counts only if something is sent: `order.save()` sends nothing.
    return not (verb_of(call.path) and any(leaves(call.data)))


def why_nothing_new(call: RecordedRequest) -> str:
    """Return what the source of a mocked function says against each call of it creating an object."""
    function = source_behind(call.request)
    if function is None:
        return ""
    if is_guessed_write(call.request.target) and not fails_like_a_client(call.request):
        return f"the source of {function.__name__} shows no request"
    subject = nouns_of(function.__name__)
    for name in function.__code__.co_names:
        is_look_up = effect_of(name) is Effect.READ and subject & nouns_of(name)
        if is_look_up or verb_of(name) == "upsert" or meaning_of_error(name) == "conflict":
            return f"{function.__name__} uses {name}, so a second attempt may find the object"
    return ""


def _has_amount(call: RecordedRequest) -> bool:
    return any(map(is_money_field, call.fields))


def created_ids(call: RecordedRequest) -> set[str]:
    """Return the texts by which the application may refer to what a write has created."""
    if not call.is_write or call.response is None:
        return set()
    ids, returned = new_ids(call), call.response.returned
    if returned is not None:
        data = snapshot({"result": returned.value})
        ids.update(data[path] for path in ("result.id", "result.uuid") if path in data)
        if is_mock(returned.value):
            ids.add(data["result"])
    return ids - {"", "None"}


def key_of(call: RecordedRequest) -> object:
    """Return what seems to be the idempotency key of a request, or None."""
    values = {**dict(call.request.headers), **call.fields}
    return next((value for name, value in values.items() if is_idempotency_key(name)), None)


def why_repeatable(call: RecordedRequest) -> str:
    """Return why a second copy of a write may do no harm. Such a duplicate is a warning."""
    target = call.request.target
    if is_upsert(call) or (target.host == AWS and aws_operation(call.path).is_idempotent):
        return "it is named like an update"
    if target.host == AWS and call.event is not None and call.request.has_default_retries is False:
        return "botocore repeats every operation"
    if looks_like_read(target):
        return "it is named like a read, although its status is 201"
    if call.is_notification:
        return "it is named like a notification, and a second one may be better than none"
    if shows_creation(call) or _has_amount(call):
        return ""
    return _why_no_creation(call)


def _shows_other_data(call: RecordedRequest) -> bool:
    """Whether the response to a request says more than how it went. A test often leaves it empty."""
    body = None if call.response is None or not call.request.target.method else call.response.decoded()
    return type(body) is dict and not body.keys() <= {*STATUS_FIELDS, "message"}


def _why_no_creation(call: RecordedRequest) -> str:
    # The verb of a route may come before its object, as in `/dns/delete/example.com`.
    verb = next(filter(verb_of, reversed(call.route.split("/")[1:])), "")
    if is_repeatable(verb):
        return "it is named like an update"
    if _shows_other_data(call) and not any(removals_of(verb)):
        return "its response has data, but no new id"
    if is_mere_guess(call):
        return "nothing shows that it creates anything"
    if call.is_queued and not any(removals_of(call.path)):
        return "a task delivers it at least once, and nothing shows that it creates anything"
    if is_relation(call.route):
        return "it is named like a relation, which exists only once"
    return _name_of_harmless_caller(call)


def _name_of_harmless_caller(call: RecordedRequest) -> str:
    """The path of a POST often has no verb, but the function that sends it does."""
    for caller in call.callers if call.request.target.method else ():
        name = caller.code.co_name
        effect = Effect.READ if is_question(name) else effect_of(name)
        if effect is not Effect.UNKNOWN and nouns_of(name) & nouns_of(call.route):
            is_harmless = effect is Effect.READ or is_repeatable(name)
            return f"{name} is named like a read or an update" if is_harmless else ""
    return ""
