"""Clients load their certificates only for real TLS, which is verified as without sagaproof."""

import smtplib
import socket
import ssl
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import httplib2
import httpx
import pytest
import requests
import trustme
from tests.intercept.test_httpx import URL, Stage

CREDIT = f"{URL}/credits/cr_1"


@pytest.fixture
def authority():
    return trustme.CA()


@pytest.fixture
def trusted(authority, tmp_path):
    """A file with the authority, which has been loaded once, so that further loads wait."""
    path = tmp_path / "trusted.pem"
    authority.cert_pem.write_to_path(path)
    with Stage().tap:
        ssl.create_default_context(cafile=path)
    return path


def server_context(authority):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    authority.issue_cert("127.0.0.1").configure_cert(context)
    return context


def shake_hands_on_loopback(context, authority):
    serving = server_context(authority)

    def serve():
        with listener.accept()[0] as plain, suppress(OSError):
            plain.settimeout(5)
            with serving.wrap_socket(plain, server_side=True) as secure:
                secure.recv(1)

    with socket.create_server(("127.0.0.1", 0)) as listener, ThreadPoolExecutor(1) as pool:
        listener.settimeout(5)
        pool.submit(serve)
        with (
            socket.create_connection(listener.getsockname(), 5) as plain,
            context.wrap_socket(plain, server_hostname="127.0.0.1") as secure,
        ):
            return secure.getpeercert()


def shake_hands_in_memory(context, authority):
    """As async clients do."""
    up, down = ssl.MemoryBIO(), ssl.MemoryBIO()
    client = context.wrap_bio(down, up, server_hostname="127.0.0.1")
    server = server_context(authority).wrap_bio(up, down, server_side=True)
    for side in (client, server, client, server, client):
        with suppress(ssl.SSLWantReadError):
            side.do_handshake()
    return client.getpeercert()


CLIENTS = {
    "httplib2": lambda path: httplib2.Http(ca_certs=path).request(CREDIT),
    "httpx": lambda path: httpx.get(CREDIT, verify=ssl.create_default_context(cafile=path)),
    "requests": lambda path: requests.get(CREDIT, verify=path, timeout=5),
    "urllib": lambda _: urllib.request.build_opener().open(CREDIT).close(),
    "smtplib": lambda _: smtplib.SMTP_SSL(context=ssl.create_default_context()),
}


@pytest.mark.parametrize("client", CLIENTS)
def test_no_client_loads_a_known_store_again(client, trusted, monkeypatch):
    loads = []
    monkeypatch.setenv("SSL_CERT_FILE", str(trusted))
    for name in ("load_verify_locations", "set_default_verify_paths"):
        monkeypatch.setattr(ssl.SSLContext, name, lambda *args, **_: loads.append(args))
    with Stage().tap:
        CLIENTS[client](str(trusted))
    assert loads == []


@pytest.mark.parametrize("shake_hands", [shake_hands_on_loopback, shake_hands_in_memory])
@pytest.mark.parametrize("is_default", [False, True])
def test_a_real_connection_is_verified(shake_hands, is_default, authority, trusted, monkeypatch):
    monkeypatch.setenv("SSL_CERT_FILE", str(trusted))
    with Stage().tap:
        context = ssl.create_default_context(cafile=None if is_default else trusted)
        assert shake_hands(context, authority)["subjectAltName"] == (("IP Address", "127.0.0.1"),)
        with pytest.raises(ssl.SSLCertVerificationError):
            shake_hands(context, trustme.CA())


@pytest.mark.parametrize("is_default", [False, True])
def test_a_context_that_outlives_the_run_trusts_what_its_file_held(
    is_default, authority, trusted, monkeypatch
):
    monkeypatch.setenv("SSL_CERT_FILE", str(trusted))
    with Stage().tap:
        context = ssl.create_default_context(cafile=None if is_default else trusted)
    successor = trustme.CA()
    successor.cert_pem.write_to_path(trusted)

    assert shake_hands_in_memory(context, authority)
    with pytest.raises(ssl.SSLCertVerificationError):
        shake_hands_in_memory(context, successor)


def test_a_context_shows_its_certificates(trusted):
    with Stage().tap:
        assert len(ssl.create_default_context(cafile=trusted).get_ca_certs()) == 1
        assert ssl.create_default_context(cafile=trusted).cert_store_stats()["x509_ca"] == 1


def test_a_wrong_file_raises_at_once_and_each_time(trusted):
    trusted.write_text("no certificate")
    with Stage().tap:
        for _ in range(2):
            with pytest.raises(ssl.SSLError):
                ssl.create_default_context(cafile=trusted)
            with pytest.raises(FileNotFoundError):
                ssl.create_default_context(cafile=trusted.with_name("missing.pem"))
