"""Guess what the user's names and texts mean, with one function for each question.

Only whole words match: "total" is in `orderTotal` and `/order-totals`, but not in `totally`.
"""

import re
from collections.abc import Iterable, Iterator
from enum import StrEnum
from functools import cache, lru_cache
from itertools import takewhile
from typing import Final

_WORD: Final = re.compile(r"[A-Z]+(?![a-z])|[A-Z]?[a-z0-9]+")


def words_of(name: str) -> list[str]:
    """Split a name in snake case or camel case into words in lower case."""
    return [word.lower() for word in _WORD.findall(name)]


def head_words(name: str) -> list[str]:
    """Return the words of a name up to a preposition: `create` and `server` of `create_server_from_image`."""
    return list(
        takewhile(lambda word: word not in {"by", "for", "from", "in", "on", "to", "with"}, words_of(name))
    )


def _has(name: str, terms: str) -> bool:
    """Whether one of the terms, or its plural, is among the words of a name."""
    return _pattern(terms, r"(s|(?<=[hsx])es)?\b").search(_spaced(name)) is not None


def _ends_with(name: str, terms: str) -> bool:
    """Whether a name ends with one of the terms. A plural does not count: `max_tokens` holds no token."""
    return _pattern(terms, "$").search(_spaced(name)) is not None


def _is(name: str, terms: str) -> bool:
    """Whether a name is one of the terms, in any case style."""
    return _pattern(terms, "$").match(_spaced(name)) is not None


@cache
def _pattern(terms: str, end: str) -> re.Pattern[str]:
    """Compile patterns that white space separates. `time_out` stands for both two words and one."""
    alternatives = "|".join(terms.split()).replace("_", " ?")
    return re.compile(rf"\b({alternatives}){end}")


@lru_cache(maxsize=4096)
def _spaced(name: str) -> str:
    """Return the words and numbers of a name with spaces between them: `http 404` for `Http404`."""
    return " ".join(words_of(re.sub(r"\d+", r" \g<0> ", name)))


# Verbs


class Effect(StrEnum):
    """The probable effect of a mocked call in production. It is the scheme of its target."""

    WRITE = "write"
    READ = "read"
    UNKNOWN = "unknown"
    """It may write to another system."""
    LOCAL = "local"
    """It reaches no other system."""


_READS: Final = frozenset(
    """
    count describe download exists fetch find get head hget hgetall list load lookup mget query read retrieve
    scan search
    """.split()  # noqa: SIM905
)
_REPEATABLE: Final = frozenset(
    """
    acknowledge activate archive assign attach cancel close deactivate delete deregister destroy detach
    disable edit enable expire hdel hset lock mark modify patch purge put putfo release remove rename replace
    resume revoke sadd set setex setnx srem start stop suspend tag terminate transition unassign unlock
    unregister unsubscribe untag update upgrade upsert void
    """.split()  # noqa: SIM905
)
"""Writes that bring something into a given state, so that a repetition changes nothing more."""

_MESSAGES: Final = frozenset(
    """
    delay dispatch email enqueue invite mail notify produce publish reply send sendmail sms
    """.split()  # noqa: SIM905
)
_OTHER_WRITES: Final = frozenset(
    """
    acquire add allocate authorize book capture charge comment confirm copy create deploy finalize grant incr
    insert lpush merge move pay post provision push refund register reserve rpush save submit subscribe
    transfer upload write xadd
    """.split()  # noqa: SIM905
)
_WRITES: Final = _REPEATABLE | _MESSAGES | _OTHER_WRITES

_REMOVALS: Final = {
    "create": ("delete", "cancel", "destroy", "remove", "void"),
    "allocate": ("release",),
    "authorize": ("void", "cancel"),
    "book": ("cancel",),
    "charge": ("refund",),
    "provision": ("deprovision", "delete"),
    "register": ("deregister", "unregister"),
    "reserve": ("release", "cancel"),
    "run": ("terminate",),
    "subscribe": ("unsubscribe",),
}
"""For a verb that brings something into being, the verbs that take it away again."""

_SWITCHES: Final = {
    "acquire": ("release",),
    "deactivate": ("activate",),
    "detach": ("attach",),
    "disable": ("enable",),
    "lock": ("unlock",),
    "pause": ("resume", "unpause"),
    "stop": ("start",),
    "suspend": ("resume",),
}
"""For a verb that is often in force only for a while, the verbs that end it."""


def verb_of(name: str) -> str:
    """Return the first known verb in the last part of a dotted name, or an empty string."""
    words = words_of(name.rpartition(".")[2])
    if words[:2] == ["apply", "async"]:  # Celery's way to enqueue a task
        return "enqueue"
    if words[:3] == ["get", "or", "create"]:
        return "upsert"
    if {"or", "update"} <= {*words} or {"or", "replace"} <= {*words}:
        return "upsert"
    for word in words:
        # An async variant often has the prefix "a", as in `acreate`.
        for candidate in (word, word.removeprefix("a")):
            if candidate in _READS or candidate in _WRITES:
                return candidate
    return ""


def effect_of(name: str) -> Effect:
    """Guess whether a call to another system reads or writes."""
    verb = verb_of(name)
    if not verb:
        return Effect.UNKNOWN
    return Effect.READ if verb in _READS else Effect.WRITE


def only_looks(name: str) -> bool:
    """Whether a call probably reads, or waits for a state, as `wait_for_server` does."""
    words = words_of(name.rpartition(".")[2])
    return effect_of(name) is Effect.READ or words[:1] in (["wait"], ["poll"], ["check"], ["validate"])


def nouns_of(route: str) -> set[str]:
    """Return the words of a route that say what it is about, in the singular."""
    path = re.sub(r"^[A-Z]+ |\{\w+\}", "", route)
    return {word.removesuffix("s") for word in words_of(path) if len(word) > 2 and not verb_of(word)}


def last_nouns(names: list[str]) -> set[str]:
    """Return the nouns of the last name that has any: `card` for `shop`, `card` and `remove`."""
    return next(filter(None, map(nouns_of, reversed(names))), set())


def is_repeatable(name: str) -> bool:
    """Whether a write probably changes nothing more when it is repeated."""
    return verb_of(name) in _REPEATABLE


def is_message(name: str) -> bool:
    """Whether a write probably sends something that cannot be recalled."""
    return verb_of(name) in _MESSAGES


def removals_of(name: str) -> Iterator[str]:
    """Yield the names of calls that would remove what this one creates: `DeleteQueue` for `CreateQueue`."""
    return _with_other_verbs(name, _REMOVALS)


def ends_of(name: str) -> Iterator[str]:
    """Yield the names of calls that would end what this one begins: `StartInstances` for `StopInstances`."""
    return _with_other_verbs(name, _SWITCHES)


def opposes(step: str, call: str) -> bool:
    """Whether a call is named like the opposite of a step, as `detach_ip_from` of `attach_ip_to`."""
    if call in {*removals_of(step), *ends_of(step)}:
        return True
    (owner, _, step), (other_owner, _, call) = step.rpartition("."), call.rpartition(".")
    (verb, *about), (other, *its) = head_words(step) or [""], head_words(call) or [""]
    if " " in step or (not about and owner != other_owner):  # a request, or `users.create` and `logs.delete`
        return False
    is_opposite = other in {f"un{verb}", f"de{verb}"} or verb in _SWITCHES.get(other, ())
    is_opposite |= other in {*_REMOVALS.get(verb, ()), *_SWITCHES.get(verb, ())}
    return is_opposite and about == its


def _with_other_verbs(name: str, others: dict[str, tuple[str, ...]]) -> Iterator[str]:
    owner, dot, method = name.rpartition(".")
    found = next((word for word in _WORD.finditer(method) if word[0].lower() in others), None)
    if found is None:
        return
    for verb in others[found[0].lower()]:
        spelt = verb.title() if found[0].istitle() else verb
        yield f"{owner}{dot}{method[: found.start()]}{spelt}{method[found.end() :]}"


# Clients and their methods. No plurals: one more match could make a call to a mock a write or a read.

_CONNECTION_WORDS: Final = frozenset({"api", "client", "connection", "session"})
_FACTORY_WORDS: Final = _CONNECTION_WORDS | {"instance", "resource", "service"}


def is_client(name: str) -> bool:
    """Whether an object is named like the client of another system."""
    words = """api billing bot broker bucket client conn gateway mailer notifier payments producer publisher
        sdk smtp"""
    return not set(words.split()).isdisjoint(words_of(name))


def is_monitor(name: str) -> bool:
    """Whether an object is named like a logger, metrics or the like."""
    return not {"log", "logger", "logging", "metrics", "span", "statsd", "tracer"}.isdisjoint(words_of(name))


def is_connection(name: str) -> bool:
    """Whether a name ends with a word for a connection, as `create_session` does."""
    return not _CONNECTION_WORDS.isdisjoint(words_of(name)[-1:])


def gets_client(name: str) -> bool:
    """Whether a method only returns a client, as `get_service` does."""
    return not _FACTORY_WORDS.isdisjoint(words_of(name)[-1:]) and verb_of(name) in {"", "get", "load"}


def configures_client(name: str) -> bool:
    """Whether a method only configures or closes a client, as `set_timeout` does."""
    settings = """argument callback credentials debuglevel handler header headers hook level listener option
        options proxy timeout token"""
    is_setting = verb_of(name) in {"add", "get", "register", "set"} and words_of(name)[-1] in settings.split()
    return is_setting or name in {"aclose", "close", "set_missing_host_key_policy"}


def is_sending(name: str) -> bool:
    """Whether a method sends a request without saying of which kind."""
    return name in {"call", "execute", "invoke", "request", "urlopen"}


def is_view(name: str) -> bool:
    """Whether a method asks about an object, or reads a response."""
    pattern = r"(as|can|has|is|iter|should|to)_.*|dict|json|model_(copy|dump.*)|raise_for_status|result|text"
    return re.fullmatch(pattern, name) is not None


def is_noun(name: str) -> bool:
    """Whether a method is named after a client, a class or a collection: `resource`, `Table`, `comments`."""
    return name in _FACTORY_WORDS or re.fullmatch(r"[A-Z]\w*|[a-z]+[^su]s", name) is not None


def is_filler(word: str) -> bool:
    """Whether a word in the name of a host, a variable or a class does not say which system it is."""
    return word in {"api", "www", "url", "uri", "base", "endpoint", "host", "fake", "mock"}


# Fields and their values

_IDS: Final = "id key number ref reference"


def is_id_field(name: str) -> bool:
    """Whether a field holds an id, which may differ each time that a request is built."""
    return _ends_with(name, f"{_IDS} token uuid")


def is_identifying_field(name: str) -> bool:
    """Whether a person could find an object by the value of a field."""
    return _ends_with(name, f"{_IDS} account customer name order sku user")


def is_id_of_result(path: str) -> bool:
    """Whether a path in a response may hold the id of what was created, as `data.order_id` does."""
    return re.fullmatch(r"(data\.)?\w+(_id|Id|Arn)", path) is not None


def is_key_name(name: str) -> bool:
    """Whether an argument is named like an idempotency key."""
    is_explicit = _has(name, r"idempoten\w* dedup\w*")
    return is_explicit or _is(name, "key (request|operation)_(id|key|token) client_token")


def is_money_field(name: str) -> bool:
    """Whether a field is named like a sum of money."""
    return _has(name, "(grand|net|sub|total|unit)?(amount|price|total) cents currency(code)?")


class ArgumentRole(StrEnum):
    """What an argument says about the effect of a call."""

    HOLDER = "holder"
    """Whose balance or stock changes, such as an account."""
    ID = "id"
    """Any other object, such as an order."""
    KEY = "key"
    """The call itself, so that a step and its undo may each have their own."""
    AMOUNT = "amount"
    OPTION = "option"
    """How, when, why or by whom the call is made."""
    OTHER = "other"


_OPTIONS: Final = """timeout deadline ttl delay wait retry retrie attempt second sec ms millisecond minute
    expir(y|e|ation) reason note memo comment description message text detail narrative remark label title
    actor by author operator initiator status state type kind action direction mode priority version
    revision etag limit max min fee penalty rate percent(age)? balance meta(data)? header option context"""
_CALLS: Final = "request operation op transaction txn? transfer entry event trace span correlation"
_HOLDERS: Final = """account customer member user wallet card player client owner payer payee sender recipient
    source target destination from to sku product item warehouse currency"""
_AMOUNTS: Final = "(grand|net|sub|total)?(amount|price|total) cent sum cost quantity qty count delta n"


@lru_cache(maxsize=4096)
def role_of_argument(path: str) -> ArgumentRole:
    """Return the role of an argument, or of a field in one, such as `amount.value`."""
    holder, _, name = path.rpartition(".")
    if _is(name, "value") and _has(holder, _AMOUNTS):
        return ArgumentRole.AMOUNT
    is_of_call = is_id_field(name) and (_has(name, _CALLS) or _is(name, "ref(erence)?(_id)? token"))
    if is_key_name(name) or is_of_call or _is(name, "nonce"):
        return ArgumentRole.KEY
    is_nested_option = any(_is(part, "meta(data)? headers options context") for part in holder.split("."))
    if is_nested_option or is_time_field(name) or _has(name, f"{_OPTIONS} unit_price"):
        return ArgumentRole.KEY if is_id_field(name) else ArgumentRole.OPTION
    if not is_id(name) and (_has(name, _AMOUNTS) or is_plural(name)):
        return ArgumentRole.AMOUNT
    if _ends_with(re.sub(r" (id|number|no|name|code)$", "", _spaced(name)), _HOLDERS):
        return ArgumentRole.HOLDER
    return ArgumentRole.ID if is_identifying_field(name) or is_id(name) else ArgumentRole.OTHER


def adds_amount(operation: str, amounts: Iterable[str]) -> bool:
    """Whether an operation with these amounts adds one to a balance, and does not set a number."""
    if _has(operation, "set update put patch replace change edit modify save resize scale limit price"):
        return False
    verbs = "debit credit charge spend award deposit withdraw incr(ement|ease)? decr(ement|ease)? add deduct"
    return any(_has(operation, verbs) or _has(name, "amount delta") for name in amounts)


def is_time_field(name: str) -> bool:
    """Whether a field is named like a point in time."""
    return _ends_with(name, "at ts time timestamp created updated")


def is_bookkeeping_column(name: str) -> bool:
    """Whether every write changes a column, also one that restores the row."""
    is_version = _is(name, "(lock_|row_)?version(_id)?")
    return is_version or _ends_with(name, "(updated|modified|changed)(_at|_on|_date|_time)?")


def is_link_column(name: str, value: object) -> bool:
    """Whether a column names an object, unlike a counter such as `retry_number` or a `last_request_id`."""
    if isinstance(value, int | float) and not _ends_with(name, "id"):
        return False
    is_of_attempt = is_key_name(name) or _has(name, "last request trace span correlation revision")
    return is_id_field(name) and not is_of_attempt


def is_status_field(name: str) -> bool:
    """Whether a field holds the status of its row."""
    return _ends_with(name, "status state")


def is_failed_status(status: str) -> bool:
    """Whether a status marks a row as given up."""
    return _is(status, "fail(ed|ure) error(ed)? declined rejected aborted cancell?ed void(ed)?")


def is_closed_status(status: str) -> bool:
    """Whether a status, or the name of a flag, marks a case as closed."""
    return status in {"resolved", "solved", "closed", "cancelled", "canceled", "dismissed", "withdrawn"}


def is_final_status(status: str) -> bool:
    """Whether the state of a key cannot change. `absent` can, because the call may still be in flight."""
    return re.fullmatch("applied|fenced|failed|rejected|declined|refused|cancell?ed|void", status) is not None


# Failures

_FAILURES: Final = r"(\w\w+)?(error|exception) errored fail(ed|ing|ure)?"
_REJECTIONS: Final = "denied invalid reject(ed|ing|ion)?"
_MEANINGS: Final = {
    "unrelated": """(de|en)coder? pars(er?|ing) serializ(er?|able|ation) config(ured?|uration)? integrity
        multiple_objects cancell?(able|ation|ed)? warning""",
    "refused": "refused connect_error connect_timeout unreachable",
    "timeout": "timed?_out deadline",
    "connection": "connection network(ing)? transport disconnect(ed|ion)? socket",
    "rate limit": "rate_limit(ed|er|ing)? throttl(ed?|ing) too_many quota",
    "not found": "not_found not_accessible does_not_exist no_such 404",
    "conflict": "conflict(ed|ing)? exists duplicated?",
    "auth": r"(un)?auth([nz]|ed|enticat\w+|ori[sz]\w+)? forbidden permission denied credential",
    "rejection": """invalid validation bad_request unprocessable declined? reject(ed|ion)? insufficient card
        permanent(ly)?""",
    "server status": r"5\d\d 5_xx",
    "outage": "unavailable server internal gateway(_error)?$",
    "temporary": "transient temporar(y|ily) retry?able",
    "status": "httpx? status response",
}
_PARTS_OF_ERRORS: Final = {
    "status": {"status", "status_code", "http_status", "http_code", "response_code"},
    "response": {"response", "resp", "http_response", "raw_response"},
    "message": {"message", "msg", "text", "reason", "detail", "description", "error_message"},
    "body": {"body", "data", "details", "json", "payload", "error_response"},
}
_ERROR: Final = re.compile(
    r"\W*((an? |tool )?\w*(error|exception)( ?[:(]|$| (occurred|while|executing|invoking|calling)\b)"
    r"|(system|internal|server|database|api|unexpected) error:"
    r"|(failed|unable) to\b|(failed|failure):|could not\b|tool '.*' (timed out|failed))",
    re.IGNORECASE,
)


def meaning_of_error(name: str) -> str:
    """Return the kind of failure that the name of an exception class indicates, or `general`."""
    return next((meaning for meaning, terms in _MEANINGS.items() if _has(name, terms)), "general")


def part_of_error(name: str) -> str:
    """Return what a parameter or an attribute of an exception holds, or an empty string."""
    return next((part for part, names in _PARTS_OF_ERRORS.items() if name in names), "")


def is_redirect(name: str) -> bool:
    """Whether an exception class stands for a redirect, and not for the failure of one."""
    return _has(name, "redirect(ed|ing|ion)?") and not _has(name, "error many loop cycle invalid")


def is_error_text(text: str) -> bool:
    """Whether a text begins like an error message."""
    return _ERROR.match(text) is not None


def mentions_trouble(text: str) -> bool:
    """Whether a text hints anywhere that something went wrong."""
    terms = f"""{_FAILURES} {_REJECTIONS} timed?_out unable unavailable refus(ed?|al|ing) declin(ed?|ing)
        wrong problem sorry again retry(ing|able)? cannot"""
    # These mean nothing as part of a name or an id, such as `down_payment` or `ch_500`.
    return _has(text, terms) or re.search(r"(?i)\b(down|not|[45]\d\d)\b|n't", text) is not None


def is_objection(name: str) -> bool:
    """Whether a boolean is true if something is wrong, as in the response of a guardrail."""
    terms = f"""{_FAILURES} jailbreak(ing)? unsafe flagged block(ed|er|ing|list(ed)?)? violat(ed?|ing|ion)
        (self)?harm(ful)? malicious inject(ed|ion)? toxic(ity)? off_topic irrelevant refus(ed?|al|ing)
        tripwire abus(ed?|ive) spam(my|mer)? fraud(ulent)?"""
    return _has(name, terms)


# The tools of agents, and their arguments


def is_named_write(name: str) -> bool | None:
    """Return whether the verb in a tool's name is that of a write. None if it has no known verb."""
    # These count only as the first word of a name, because many of them are nouns too.
    reading = """calculate calculator compare compute display estimate explain look ping show summarize think
        view"""
    writing = """apply approve buy change clear complete escalate issue place purchase rebook record redeem
        reject reschedule reset schedule withdraw"""
    effect, first = effect_of(name), next(iter(words_of(name)), "")
    if first in reading.split():
        return False
    if effect is Effect.UNKNOWN:
        return first in writing.split() or None
    return effect is Effect.WRITE


def is_handoff(name: str) -> bool:
    """Whether a tool is named like one that passes the conversation to another agent."""
    return _has(name, "transfer hand_off")


def may_be_handoff(name: str) -> bool:
    """Whether a tool is worth trying early in the search for handoffs."""
    return is_handoff(name) or _has(name, "delegate route to")


def is_ending_tool(name: str) -> bool:
    """Whether an agent that requires a call in each response lets its model end with this tool."""
    terms = """(task_)?(done|finish(ed)?|completed?|end|stop|exit|terminate)(_(task|turn|conversation))?
        (submit_)?answer respond(_to_user)? final_response attempt_completion"""
    return _is(name, terms)


def is_data_tool(name: str) -> bool:
    """Whether a tool only receives data, if a request forces the model to call it."""
    pattern = (
        r"[A-Z].*|(analy[sz]e|classify|evaluate|extract|format|grade|parse|summari[sz]e)(_.*)?"
        r"|(.*_)?(analysis|answer|classification|json|output|response|results?|route|schema|summary|verdict)"
    )
    return re.fullmatch(pattern, name) is not None


@lru_cache(maxsize=4096)
def nouns(name: str) -> tuple[str, ...]:
    """Return the words of a name without their plural endings, with "id" for each of its synonyms."""
    ids = f"{_IDS} code no nr num pk uuid".split()
    return tuple("id" if word in ids else word for word in map(_stem, words_of(name)) if word)


def _stem(word: str) -> str:
    if word.endswith("ies"):
        return word[:-3] + "y"
    # The "e" of "branches" belongs to the plural and that of "caches" does not, so "cache" loses it too.
    return re.sub(r"(?<=[hsx])es?$", "", word).rstrip("s")


def essential_nouns(name: str) -> tuple[str, ...]:
    """Return the `nouns` of a name, without a last one that adds nothing, as in `phone_number`."""
    words = nouns(name)
    return words[:-1] if words[-2:] in {("phone", "id"), ("mobile", "id"), ("email", "addre")} else words


def are_generic(words: Iterable[str]) -> bool:
    """Whether `nouns` could stand for anything."""
    return {"entity", "item", "object", "record", "resource"}.issuperset(words)


def is_id(name: str) -> bool:
    """Return whether a name is that of an identifier, such as `ticket_no`."""
    return nouns(name)[-1:] == ("id",)


def is_reference(name: str) -> bool:
    """Return whether a name is that of the id of a row. `phone_number` is an identifier, but no such id."""
    return essential_nouns(name)[-1:] == ("id",)


def is_recipient(word: str) -> bool:
    """Whether an argument takes an email address."""
    return word in {"to", "recipient", "email"}


def is_free_text(word: str) -> bool:
    """Whether an argument takes any text."""
    return word in {"text", "body", "subject", "message", "reason", "note", "comment", "description"}


def ends_period(name: str) -> bool:
    """Whether a date is named like the end of a period."""
    return _has(name, "end until checkout out return to")


# The paths and fields of a REST API


@lru_cache(maxsize=4096)
def is_plural(name: str) -> bool:
    """Whether a segment of a path ends with a plural, as `line_items` does and `address` does not."""
    last = (words_of(name) or [""])[-1]
    return singular(last) != last


def singular(word: str) -> str:
    """Return the singular of a word in lower case. Unlike the result of `nouns`, it is fit to be shown."""
    if word == "people":
        return "person"
    if word.endswith(("ss", "us", "is")) or (len(word) <= 3 and word != "ids"):
        return word
    return re.sub(r"ies$", "y", re.sub(r"(?<=ss|ch|sh|us|[a-z]x)es$|(?<!ie)s$", "", word))


def is_query_segment(name: str) -> bool:
    """Whether a POST to a path that ends with this only reads. A quote or an estimate may be an object."""
    first = (words_of(name) or [""])[0]
    return first in _READS or name in {"filter", "preview", "validate"}


def is_sign_in(path: str) -> bool:
    """Whether a POST to a path asks for a token."""
    return (
        re.search(r"/(oauth2?/.*|(access_?)?token|log[-_]?in|sign[-_]?in|authenticate)/?$", path) is not None
    )


def is_search_text(name: str) -> bool:
    """Whether a parameter of a search holds what is searched for."""
    return name in {"q", "query", "search", "term", "keyword", "value"}


# Recorded requests

STATUS_FIELDS: Final = ("status", "state", "outcome", "ok", "success", "succeeded", "result", "error")
"""The parts of a result that may say how it went."""

_MAIL: Final = "(e|g|send)?mail(er|gun|jet)? sms notif(y|ier|ication) ses twilio"


def is_about_messages(name: str) -> bool:
    """Whether a service or a route is named like one that sends a message to a person or a program."""
    return _has(name, f"{_MAIL} message repl(y|ie) send(er|grid)? publish(er)?")


def is_alert(name: str) -> bool:
    """Whether a route is named like one that alerts the operators."""
    return _has(name, "alert slack pager(duty)? opsgenie incident escalat(e|ion) (web)?hook")


@lru_cache(maxsize=4096)
def is_undo(name: str) -> bool:
    """Whether a route is named like one that takes something back."""
    verbs = "delete cancel(l?ation)? refund release rever(t|se|sal) undo void remove roll_back restore revoke"
    return _has(name, " ".join(f"a?{verb}" for verb in f"{verbs} terminate destroy abort".split()))


@lru_cache(maxsize=4096)
def withdraws(word: str) -> bool:
    """Whether an action or a status puts its object out of use, as `void`, `VOIDED` and `archived` do."""
    word = word.lower()
    stems = {word, *(word.removesuffix(ending) for ending in ("d", "ed", "led"))}
    return word.isalpha() and any(
        stem != "restore" and (is_undo(stem) or stem == "archive") for stem in stems
    )


def is_deletion(operation: str) -> bool:
    """Whether an operation is named like one that deletes its object, and does not only add an entry."""
    return _has(operation, "a?delete a?remove a?destroy")


def makes_final(name: str, earlier: str) -> bool:
    """Whether a write is named like one that makes an earlier one final: `capture` or `confirm_hold`.

    `capture_payment` does that for `authorize_payment`, but not for `create_order`.
    """
    verbs, others = {"capture", "confirm", "finalize"}, set(nouns(name)) - set(nouns(earlier)) - {"post"}
    return bool(others) and others <= verbs


def is_relation(route: str) -> bool:
    """Whether a route adds something that an object has once, however often it is added."""
    kinds = "assignee follower label link member permission reaction reviewer role tag watcher"
    return any(_has(word, kinds) for word in words_of(route)[-1:])


@lru_cache(maxsize=4096)
def is_idempotency_key(name: str) -> bool:
    """Whether a header or a field of a request is one. Unlike in a tool, a plain `key` is none."""
    return _has(name, r"idempoten\w* pay_pal_request_id client_(request_)?token deduplication_id")


def may_hold_id(path: str) -> bool:
    """Whether a field, or one that it is nested in, may hold the id of a new object."""
    is_id = any(_ends_with(name, f"{_IDS} uuid name sku code token sid") for name in path.split("."))
    return is_id or re.search("[a-z](Arn|Url)$", path) is not None
