"""The errors of the real client libraries, raised against servers on loopback, and their verdicts.

A script lists what the server does with each request in turn; the last entry holds for all further ones.
"""

# ruff: noqa: PLC0415 - the SDKs take seconds to import

import asyncio
import json
import smtplib
import socket
import socketserver
import struct
import threading
import traceback
import urllib.error
import urllib.request
from contextlib import contextmanager, suppress
from functools import cache, partial
from http.server import BaseHTTPRequestHandler
from importlib import metadata
from pathlib import Path
from unittest.mock import patch

import aiohttp
import aiosmtplib
import botocore.config
import botocore.session
import httpx
import httpx2
import pytest
import requests
import resend
import stripe
import tenacity
import urllib3

from sagaproof.saga import AsyncRuntime, CallableDesk, Retry, Runtime, SqliteJournal, Tool, Verdict
from sagaproof.saga._tools.classify import classify, classify_undo, retry_after
from sagaproof.saga._tools.sdk_retries import TESTED

pytestmark = [
    pytest.mark.usefixtures("close_journals"),
    pytest.mark.filterwarnings(
        "ignore:.*(BasicAuth|'auth').* is deprecated:DeprecationWarning"
    ),  # from Twilio
]

DEFINITE, TRANSIENT, AMBIGUOUS = Verdict.DEFINITE, Verdict.TRANSIENT, Verdict.AMBIGUOUS
NOW = 1_700_000_000.0
RETRY_AFTER = {"seconds": "7", "date": "Tue, 14 Nov 2023 22:13:27 GMT"}


@pytest.fixture(autouse=True)
def isolated(monkeypatch):
    monkeypatch.setenv("no_proxy", "*")
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    monkeypatch.setattr(resend, "default_http_client", resend.RequestsClient())
    monkeypatch.setattr(stripe, "enable_telemetry", False)
    monkeypatch.setattr("time.sleep", lambda _seconds: None)  # the back-off of the libraries


# Servers --------------------------------------------------------------------------------------------------


class Server:
    """Serves one connection at a time. From the step "refused" on, its port is bound and not listening."""

    def __init__(self, script, handler):
        self.script, self.handler, self.seen = script.split(), handler, []
        self.listener, self.holder = socket.socket(), socket.socket()
        for one in (self.listener, self.holder):
            one.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        self.listener.bind(("127.0.0.1", 0))
        self.address = self.listener.getsockname()
        self.holder.bind(self.address)
        self.url = f"http://127.0.0.1:{self.address[1]}"
        self.thread = threading.Thread(target=self.serve, daemon=True)
        self.is_done = self.step == "refused"

    @property
    def step(self):
        return self.script[min(len(self.seen), len(self.script) - 1)]

    def take(self, method):
        step = self.step
        self.seen.append(method)
        if self.step == "refused":
            self.is_done = True
            self.listener.close()
        return step

    def serve(self):
        while not self.is_done:
            connection, peer = self.listener.accept()
            with connection, suppress(OSError):
                self.handler(connection, peer, self)

    def __enter__(self):
        if not self.is_done:
            self.listener.listen()
            self.thread.start()
        return self

    def __exit__(self, *_):
        if not self.is_done:
            self.is_done = True
            socket.create_connection(self.address).close()  # wakes `accept`
        self.holder.close()
        if self.thread.is_alive():
            self.thread.join(5)
        self.listener.close()


class Http(BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers.get("content-length", 0)))
        step, _, detail = self.server.take(self.command).partition(":")
        if step == "reset":
            self.connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        elif step == "silent":
            self.rfile.read()  # until the client gives up
        elif step == "garbage":
            self.wfile.write(b"\x00not http\r\n\r\n")
        elif step == "truncated":
            self.wfile.write(b'HTTP/1.1 200 OK\r\nContent-Length: 99\r\n\r\n{"id"')
        else:
            error = {
                "type": detail if detail.endswith("_error") else "card_error",
                "message": "no",
                "code": detail,
            }
            body = json.dumps(
                {
                    "error": error,
                    "__type": detail or "SomeError",
                    "errorCode": "VALIDATION",
                    "errorMessage": "no",
                }
            ).encode()
            self.send_response(int(step))
            self.send_header("Content-Type", "application/json")
            if detail == "replayed":
                self.send_header("Idempotent-Replayed", "true")
            self.send_header("Connection", "close")
            self.send_header("Content-Length", str(len(body)))
            if step.startswith("3"):
                self.send_header("Location", f"{self.server.url}/{len(self.server.seen)}")
            if detail in RETRY_AFTER:
                self.send_header("Retry-After", RETRY_AFTER[detail])
            self.end_headers()
            self.wfile.write(body)

    do_GET = do_PUT = do_DELETE = do_POST  # noqa: N815

    def log_message(self, *_):
        pass


class Smtp(socketserver.StreamRequestHandler):
    """Its script is one step, such as "RCPT=550,450": the replies that differ from the usual ones."""

    def handle(self):
        pairs = (one.split("=") for one in self.server.step.split(";"))
        self.replies = {stage: codes.split(",") for stage, codes in pairs}
        usual = {"DATA": "354", "QUIT": "221"}
        code = self.reply("CONNECT", "220")
        while code != "drop" and (command := self.rfile.readline()[:4].upper().decode()):
            code = self.reply(command, usual.get(command, "250"))
            if code == "354":
                while self.rfile.readline() not in {b".\r\n", b""}:
                    pass
                code = self.reply("END", "250")

    def reply(self, stage, usual):
        codes = self.replies.get(stage, [usual])
        code = codes.pop(0) if len(codes) > 1 else codes[0]
        if code not in {"drop", "silent"}:
            self.wfile.write(f"{code} text\r\n".encode())
        return code


# Clients --------------------------------------------------------------------------------------------------


def with_httpx(url, timeout, library=httpx, transport=None, **options):
    transport = (transport or library.HTTPTransport)(verify=False, **options)
    timeout = library.Timeout(30, read=timeout)
    with library.Client(transport=transport, timeout=timeout, follow_redirects=True) as client:
        client.post(url).raise_for_status()


async def with_async_httpx(url, timeout, library=httpx):  # noqa: ASYNC109
    timeout = library.Timeout(30, read=timeout)
    async with library.AsyncClient(verify=False, timeout=timeout, follow_redirects=True) as client:
        (await client.post(url)).raise_for_status()


class RetryingTransport(httpx.HTTPTransport):
    def handle_request(self, request):
        with suppress(httpx.TransportError):
            return super().handle_request(request)
        return super().handle_request(request)


def with_fallback(url, timeout):
    try:
        with_httpx(url, timeout)
    except httpx.HTTPError:
        with_httpx(url, timeout)


def retrying():
    return urllib3.Retry(total=2, allowed_methods=None, status_forcelist=[429, 503])


def with_requests(url, timeout, retries=0):
    with requests.Session() as session:
        session.mount("http://", requests.adapters.HTTPAdapter(max_retries=retries))
        session.post(url, timeout=timeout).raise_for_status()


class StatusError(Exception):
    """urllib3 raises nothing for a status; its users raise an error such as this one."""

    def __init__(self, response):
        self.response = response


def with_urllib3(url, timeout, **options):
    with urllib3.PoolManager(timeout=timeout) as pool:
        raise StatusError(pool.request("POST", url, **options))


def with_urllib(url, timeout):
    handlers = [urllib.request.HTTPHandler, urllib.request.HTTPRedirectHandler]
    handlers += [urllib.request.HTTPErrorProcessor, urllib.request.HTTPDefaultErrorHandler]
    opener = urllib.request.OpenerDirector()  # the default one spends its time on loading certificates
    for handler in handlers:
        opener.add_handler(handler())
    try:
        with opener.open(url, b"", timeout) as response:
            response.read()
    except urllib.error.HTTPError as error:
        error.close()
        raise


async def with_aiohttp(url, timeout, method="POST", **options):  # noqa: ASYNC109
    session = aiohttp.ClientSession(timeout=aiohttp.ClientTimeout(sock_read=timeout), **options)
    async with session, session.request(method, url) as response:
        response.raise_for_status()
        await response.read()


async def retrying_middleware(request, handler):
    with suppress(aiohttp.ClientError):
        return await handler(request)
    return await handler(request)


def with_stripe(url, timeout, retries=0, *, delete=False):
    with requests.Session() as session:
        http = stripe.RequestsClient(timeout=timeout, session=session)
        options = {"base_addresses": {"api": url}, "max_network_retries": retries, "http_client": http}
        client = stripe.StripeClient("made-up", **options)
        if delete:
            client.v1.customers.delete("cus_1")
        else:
            client.v1.charges.create({"amount": 1})


aws_session = cache(botocore.session.get_session)


def with_botocore(url, timeout, attempts=1):
    config = botocore.config.Config(read_timeout=timeout, retries={"total_max_attempts": attempts})
    keys = {"aws_access_key_id": "made-up", "aws_secret_access_key": "made-up"}
    client = aws_session().create_client("kinesis", "us-east-1", endpoint_url=url, config=config, **keys)
    try:
        client.create_stream(StreamName="s")
    finally:
        client.close()


def with_smtplib(url, timeout):
    with smtplib.SMTP("127.0.0.1", int(url.rpartition(":")[2]), "client.test", timeout) as smtp:
        return smtp.sendmail("a@acme.test", ["b@acme.test", "c@acme.test"], "hello")


async def with_aiosmtplib(url, timeout):  # noqa: ASYNC109
    server = {"hostname": "127.0.0.1", "port": int(url.rpartition(":")[2]), "local_hostname": "client.test"}
    await aiosmtplib.send(
        "hello", sender="a@acme.test", recipients=["b@acme.test", "c@acme.test"], timeout=timeout, **server
    )


MAIL = {"from": "a@acme.test", "to": "b@acme.test", "subject": "hello", "text": "hello"}


class RetryingResendClient(resend.RequestsClient):
    def request(self, **request):
        with suppress(RuntimeError):
            return super().request(**request)
        return super().request(**request)


def with_resend(url, timeout, client=resend.RequestsClient):
    resend.default_http_client = client(timeout)
    with patch.multiple(resend, api_url=url, api_key="made-up"):
        resend.Emails.send(MAIL)


async def with_async_resend(url, _timeout):
    with patch.multiple(resend, api_url=url, api_key="made-up"):
        await resend.Emails.send_async(MAIL)


def with_sendgrid(url, _timeout):
    from sendgrid import SendGridAPIClient

    SendGridAPIClient("made-up", host=url).send(MAIL)


def with_hubspot(url, _timeout, retries=None):
    from hubspot.crm import contacts

    config = contacts.Configuration(host=url)
    config.retries = retries
    contacts.BasicApi(contacts.ApiClient(config)).create({"properties": {}})


def with_kubernetes(url, _timeout):
    from kubernetes import client

    config = client.Configuration(host=url)
    config.proxy = None
    client.CoreV1Api(client.ApiClient(config)).delete_namespace("shop")


def with_formance(url, _timeout, *, retries=False):
    from formance_sdk_python import SDK, utils

    policy = utils.RetryConfig(
        "backoff", utils.BackoffStrategy(1, 1, 1, 30_000), retry_connection_errors=True
    )
    with (
        httpx.Client(verify=False, follow_redirects=True) as client,
        SDK(server_url=url, client=client) as sdk,
    ):
        request = {"ledger": "main", "v2_post_transaction": {"metadata": {}}}
        sdk.ledger.v2.create_transaction(request=request, retries=policy if retries else None)


def with_twilio(url, _timeout, retries=0):
    from twilio.rest import Client

    client = Client("ACmadeup", "made-up")
    client.api.base_url = url
    with client.http_client.session as session:
        session.mount("http://", requests.adapters.HTTPAdapter(max_retries=retries))
        client.messages.create(to="+15005550006", body="hello")


async def with_async_twilio(url, _timeout, retries=None):
    from twilio.http.async_http_client import AsyncTwilioHttpClient
    from twilio.rest import Client

    async with AsyncTwilioHttpClient(max_retries=retries) as http:
        client = Client("ACmadeup", "made-up", http_client=http)
        client.api.base_url = url
        await client.messages.create_async(to="+15005550006", body="hello")


def with_slack(url, _timeout, **options):
    from slack_sdk import WebClient

    client = WebClient("made-up", base_url=url, **options)
    client.proxy = None
    client.chat_postMessage(channel="shop", text="hello")


def with_openai(url, _timeout, retries=0):
    from openai import OpenAI

    with OpenAI(api_key="made-up", base_url=url, max_retries=retries) as client:
        client.post("/batches", cast_to=object)


def with_tenacity(url, timeout):
    on_errors = tenacity.retry_if_exception_type(httpx.TransportError)
    tenacity.Retrying(retry=on_errors, stop=tenacity.stop_after_attempt(2), reraise=True)(
        with_httpx, url, timeout
    )


CLIENTS = {
    "aiosmtplib": with_aiosmtplib,
    "resend": with_resend,
    "resend-async": with_async_resend,
    "resend-retries": partial(with_resend, client=RetryingResendClient),
    "sendgrid": with_sendgrid,
    "hubspot": with_hubspot,
    "hubspot-retries": partial(with_hubspot, retries=retrying()),
    "kubernetes": with_kubernetes,
    "formance": with_formance,
    "formance-retries": partial(with_formance, retries=True),
    "twilio": with_twilio,
    "twilio-retries": partial(with_twilio, retries=retrying()),
    "twilio-async": with_async_twilio,
    "twilio-async-retries": partial(with_async_twilio, retries=2),
    "slack": partial(with_slack, retry_handlers=[]),
    "slack-retries": with_slack,
    "openai": with_openai,
    "openai-retries": partial(with_openai, retries=1),
    "tenacity": with_tenacity,
    "httpx": with_httpx,
    "httpx-async": with_async_httpx,
    "httpx2": partial(with_httpx, library=httpx2),
    "httpx2-async": partial(with_async_httpx, library=httpx2),
    "requests": with_requests,
    "urllib3": with_urllib3,
    "urllib": with_urllib,
    "aiohttp": with_aiohttp,
    "stripe": with_stripe,
    "botocore": with_botocore,
    "smtplib": with_smtplib,
    "httpx-retries": partial(with_httpx, retries=2),
    "httpx-transport": partial(with_httpx, transport=RetryingTransport),
    "httpx-fallback": with_fallback,
    "requests-retries": partial(with_requests, retries=retrying()),
    "urllib3-retries": partial(with_urllib3, retries=retrying()),
    "aiohttp-put": partial(with_aiohttp, method="PUT"),
    "aiohttp-put-raising": partial(with_aiohttp, method="PUT", raise_for_status=True),
    "aiohttp-middleware": partial(with_aiohttp, middlewares=[retrying_middleware]),
    "stripe-retries": partial(with_stripe, retries=2),
    "stripe-delete": partial(with_stripe, delete=True),
    "stripe-delete-retries": partial(with_stripe, retries=2, delete=True),
    "botocore-retries": partial(with_botocore, attempts=2),
}
REDIRECTING = "httpx httpx-async httpx2 httpx2-async requests urllib3 urllib aiohttp"
HTTP = f"{REDIRECTING} stripe botocore"
SDKS = "resend resend-async sendgrid hubspot kubernetes formance twilio twilio-async slack openai"
RETRYING = "resend-retries hubspot-retries kubernetes twilio-retries slack-retries openai-retries tenacity"

# Clients, scripts, verdict.
TABLE = [
    (HTTP, "400|402|403|404", DEFINITE),
    (HTTP, "refused|429", TRANSIENT),
    (HTTP, "408|409|500|503|reset|silent|truncated|garbage", AMBIGUOUS),
    (REDIRECTING, "303 refused|303 403|303 429|302 404|307 refused|303", AMBIGUOUS),
    ("stripe", "303 refused", AMBIGUOUS),
    ("stripe", "400:rate_limit", TRANSIENT),
    ("botocore", "400:ThrottlingException|400:ProvisionedThroughputExceededException", TRANSIENT),
    ("botocore", "400:RequestTimeout|503:SlowDown", AMBIGUOUS),
    # Retries inside the client.
    ("httpx-retries httpx-fallback aiohttp-put", "refused", TRANSIENT),
    ("httpx-retries", "reset refused", AMBIGUOUS),
    ("httpx-transport httpx-fallback aiohttp-middleware aiohttp-put", "reset refused", AMBIGUOUS),
    ("httpx-fallback aiohttp-put aiohttp-put-raising", "reset 404", AMBIGUOUS),
    ("aiohttp-put-raising stripe-delete", "404", DEFINITE),
    ("requests-retries urllib3-retries", "refused|429|429 refused", TRANSIENT),
    ("requests-retries urllib3-retries", "400|429 400", DEFINITE),
    ("requests-retries urllib3-retries", "reset refused|reset 400|503 refused|503 400|503 429", AMBIGUOUS),
    ("stripe-retries", "402|reset 402", DEFINITE),  # the retry has the same idempotency key
    ("stripe-retries", "reset refused|500 refused|reset 429", AMBIGUOUS),
    ("stripe-delete-retries", "reset 404", AMBIGUOUS),
    ("stripe-retries botocore-retries", "refused", AMBIGUOUS),  # they do not keep the earlier errors
    ("botocore-retries", "403", DEFINITE),
    ("botocore-retries", "reset refused|500 refused|reset 400|500 400:ThrottlingException", AMBIGUOUS),
    ("stripe-retries", "reset 401|reset 403|500 401|401|400:idempotency_error", AMBIGUOUS),
    ("stripe-retries", "400|reset 404|reset 403:replayed", DEFINITE),
    ("stripe", "401", DEFINITE),
    (RETRYING, "reset 401|reset 429|reset refused", AMBIGUOUS),
    ("formance-retries twilio-async-retries httpx-fallback", "503 400", AMBIGUOUS),
    ("twilio-async-retries", "503 refused", AMBIGUOUS),
    ("hubspot-retries openai-retries tenacity", "400", DEFINITE),
    ("hubspot-retries", "429 400", DEFINITE),
    # Other SDKs.
    (SDKS, "422", DEFINITE),
    (SDKS, "refused|429", TRANSIENT),
    (SDKS, "500|reset", AMBIGUOUS),
    ("sendgrid hubspot formance openai", "303 403", AMBIGUOUS),
    ("resend", "303 refused|409|truncated", AMBIGUOUS),
    ("httpx hubspot", "423|477", TRANSIENT),
    ("httpx stripe", "444|460|499", AMBIGUOUS),
    # SMTP. END is the reply to the message itself.
    ("smtplib aiosmtplib", "CONNECT=554|MAIL=550|RCPT=550|DATA=554|END=552", DEFINITE),
    (
        "smtplib aiosmtplib",
        "refused|CONNECT=421|CONNECT=drop|CONNECT=silent|EHLO=drop|MAIL=451|MAIL=drop",
        TRANSIENT,
    ),
    ("smtplib aiosmtplib", "RCPT=450|RCPT=550,450|RCPT=250,421|RCPT=250,drop|DATA=451|END=451", TRANSIENT),
    ("aiosmtplib", "END=drop|END=what", AMBIGUOUS),
    ("smtplib", "END=drop|END=silent|END=what|QUIT=500|QUIT=421", AMBIGUOUS),
]
ROWS = [
    (client, script, verdict)
    for clients, scripts, verdict in TABLE
    for client in clients.split()
    for script in scripts.split("|")
]


@contextmanager
def serving(client, script):
    """Yield a function without arguments that makes the call, and the server."""
    with Server(script, Smtp if "smtplib" in client else Http) as server:
        yield partial(CLIENTS[client], server.url, 0.02 if "silent" in script else 30), server


def error_of(client, script):
    with serving(client, script) as (call, server):
        try:
            if asyncio.iscoroutine(result := call()):
                asyncio.run(result)
        except Exception as error:  # noqa: BLE001
            assert server.seen or "refused" in script or "silent" in script or "smtp" in client, repr(error)  # noqa: PT017
            return error
    pytest.fail("the client raised nothing")


@pytest.mark.parametrize(("client", "script", "verdict"), ROWS)
def test_verdict(client, script, verdict):
    error = error_of(client, script)
    assert classify(error) is verdict, repr(error)


@pytest.mark.parametrize("form", RETRY_AFTER)
@pytest.mark.parametrize(
    "client", [*HTTP.split(), "requests-retries", "resend", "sendgrid", "hubspot", "formance"]
)
def test_retry_after(client, form):
    assert retry_after(error_of(client, f"429:{form}"), NOW) == 7


@pytest.mark.parametrize(
    ("client", "script", "verdict"),
    [
        *[(client, "404", Verdict.NOTHING) for client in HTTP.split()],
        *[(client, "303 404", AMBIGUOUS) for client in REDIRECTING.split()],
        ("requests-retries", "reset 404", Verdict.NOTHING),
    ],
)
def test_verdict_of_an_undo(client, script, verdict):
    assert classify_undo(error_of(client, script)) is verdict


@pytest.mark.parametrize("client", ["httpx", "requests", "aiohttp"])
def test_url_that_the_client_rejects_is_definite(client):
    with pytest.raises(Exception, match=r"(?i)url|protocol|nowhere") as caught:  # noqa: PT012
        if asyncio.iscoroutine(result := CLIENTS[client]("nowhere", 1)):
            asyncio.run(result)
    assert classify(caught.value) is DEFINITE


@pytest.mark.parametrize("client", ["httpx", "requests", "urllib", "aiohttp", "botocore"])
def test_error_whose_frames_were_cleared_is_not_taken_for_a_first_request(client):
    error = cause = error_of(client, "303 refused" if client != "botocore" else "refused")
    while cause is not None:
        traceback.clear_frames(cause.__traceback__)
        cause = cause.__context__
    assert classify(error) is AMBIGUOUS


@pytest.mark.parametrize("client", ["stripe", "hubspot", "kubernetes", "formance", "twilio", "tenacity"])
def test_sdk_whose_variables_are_missing_proves_nothing(client):
    error = error_of(client, "401")
    traceback.clear_frames(error.__traceback__)
    assert classify(error) is AMBIGUOUS


def test_history_of_another_shape_proves_nothing():
    error = error_of("requests-retries", "404")
    error.response.raw.retries = urllib3.Retry()
    error.response.raw.retries.history = ("something new",)
    assert classify(error) is classify_undo(error) is AMBIGUOUS


@pytest.mark.parametrize(
    ("library", "script", "verdict"),
    [
        (stripe, "401", AMBIGUOUS),
        (stripe, "refused", AMBIGUOUS),
        (stripe, "402", DEFINITE),
        (resend, "422", AMBIGUOUS),
        (httpx, "refused", AMBIGUOUS),
        (httpx, "400", DEFINITE),
    ],
)
@pytest.mark.parametrize("step", [-1, 1], ids=["older", "newer"])
def test_another_major_version_gives_only_public_proof(monkeypatch, library, script, verdict, step):
    _, major = TESTED[library.__name__]
    monkeypatch.setitem(vars(library), "__version__", f"{major + step}.0.0")
    assert classify(error_of(library.__name__, script)) is verdict


@pytest.mark.parametrize(("distribution", "major"), TESTED.values())
def test_recognized_version_is_the_tested_and_documented_one(distribution, major):
    page = Path(__file__).parents[3] / "docs/reference/versions.md"
    assert metadata.version(distribution).startswith(f"{major}.")
    assert f"| {distribution} | {major} |" in page.read_text(encoding="utf-8")


def test_stripe_without_a_key_sends_nothing():
    with (
        Server("200", Http) as server,
        patch.multiple(stripe, api_key=None, api_base=server.url),
        pytest.raises(stripe.AuthenticationError) as caught,
    ):
        stripe.Charge.create(amount=1)
    assert (classify(caught.value), server.seen) == (DEFINITE, [])


def run(call):
    """Make one irreversible call without a key, give up, and return the result and the ending."""
    options = {"journal": SqliteJournal(":memory:"), "desk": CallableDesk(lambda *_: None)}
    tool = Tool(lambda: call(), name="send", effect="irreversible", retry=Retry(wait_s=0))  # noqa: PLW0108

    async def main():
        saga = AsyncRuntime([tool], **options).start("s")
        return await saga.call("send"), await saga.give_up()

    with options["journal"]:
        return asyncio.run(main())


@pytest.mark.parametrize("client", REDIRECTING.split())
def test_write_before_a_failed_redirect_is_sent_once_and_escalated(client):
    with serving(client, "303 429") as (call, server):
        result, ending = run(call)
    assert (server.seen.count("POST"), result.outcome, ending.status) == (1, "unknown", "escalated")


@pytest.mark.parametrize(("client", "script"), [("stripe-retries", "402"), ("requests", "refused")])
def test_refusal_needs_no_person(client, script):
    with serving(client, script) as (call, _):
        result, ending = run(call)
    assert (result.outcome, ending.status) == ("failed, not applied", "compensated")


def test_mail_that_some_recipients_got_is_applied():
    with serving("smtplib", "RCPT=250,550") as (call, _):
        result, _ = run(call)
    assert (result.outcome, result.value) == ("ok", {"c@acme.test": [550, "text"]})


def test_error_that_is_being_handled_outside_the_tool_is_no_earlier_request():
    with serving("httpx", "refused") as (call, _), SqliteJournal(":memory:") as journal:
        tool = Tool(lambda: call(), name="send", effect="irreversible", retry=Retry(1))  # noqa: PLW0108
        try:
            raise error_of("httpx", "303 refused")
        except httpx.ConnectError:
            assert Runtime([tool], journal=journal).start("s").call("send").outcome == "failed, not applied"
