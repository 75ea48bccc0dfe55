"""Loopback servers that fail every request in one way: HTTP, Redis, MongoDB and SMTP."""

import json
import socket
import struct
import threading
from contextlib import contextmanager, suppress

import bson

ERROR_BODY = json.dumps({"ok": False, "message": "failed", "error": {"code": "failed", "message": "failed"}})


@contextmanager
def serving(protocol, failure):
    """Yield the port of a server. `failure` is `refused`, `timeout`, `reset` or an HTTP status."""
    listener = socket.socket()
    listener.bind(("127.0.0.1", 0))
    connections = []

    def converse(connection):
        with suppress(OSError, EOFError), connection, connection.makefile("rb") as incoming:
            for reply in protocol(incoming, failure):
                if reply == "timeout":
                    incoming.read()
                elif reply == "reset":
                    connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                    return
                else:
                    connection.sendall(reply)

    def accept():
        with suppress(OSError):
            while True:
                connections.append(listener.accept()[0])
                threading.Thread(target=converse, args=(connections[-1],), daemon=True).start()

    with listener:
        if failure != "refused":  # a port that is bound but does not listen refuses connections
            listener.listen()
            threading.Thread(target=accept, daemon=True).start()
        try:
            yield listener.getsockname()[1]
        finally:
            for open_socket in [listener, *connections]:
                with suppress(OSError):
                    open_socket.shutdown(socket.SHUT_RDWR)


def _line(incoming):
    line = incoming.readline()
    if not line:
        raise EOFError
    return line.rstrip(b"\r\n")


def http(incoming, failure, body=ERROR_BODY):
    length = 0
    while line := _line(incoming):
        if line.lower().startswith(b"content-length:"):
            length = int(line.partition(b":")[2])
    incoming.read(length)
    if isinstance(failure, str):
        yield failure
        return
    head = f"HTTP/1.1 {failure} Failed\r\nContent-Type: application/json\r\nConnection: close\r\n"
    yield f"{head}Content-Length: {len(body)}\r\n\r\n{body}".encode()


def github(incoming, failure):
    message = {401: "Bad credentials", 404: "Not Found"}.get(failure, "failed")
    return http(incoming, failure, json.dumps({"message": message}))


def redis(incoming, failure):
    errors = {
        401: b"-NOAUTH Authentication required.\r\n",
        403: b"-NOPERM this user has no permissions to run the 'set' command\r\n",
        422: b"-ERR syntax error\r\n",
        429: b"-ERR max number of clients reached\r\n",
        503: b"-LOADING Redis is loading the dataset in memory\r\n",
    }
    while True:
        words = [_line(incoming) for _ in range(2 * int(_line(incoming)[1:]))]
        yield errors.get(failure, failure) if words[1] == b"SET" else b"+OK\r\n"


def mongodb(incoming, failure):
    codes = {401: 18, 403: 13, 422: 2, 429: 462, 503: 10107}
    while header := incoming.read(16):
        length, request_id, _, operation = struct.unpack("<iiii", header)
        is_insert = b"insert\x00" in incoming.read(length - 16)
        if is_insert and isinstance(failure, str):
            yield failure
            return
        hello = {"ok": 1, "ismaster": True, "minWireVersion": 0, "maxWireVersion": 21}
        document = {"ok": 0, "errmsg": "failed", "code": codes[failure]} if is_insert else hello
        is_legacy_query = operation == 2004
        prefix = struct.pack("<iqii", 0, 0, 0, 1) if is_legacy_query else bytes(5)
        body = prefix + bson.encode(document)
        yield struct.pack("<iiii", 16 + len(body), 1, request_id, 1 if is_legacy_query else 2013) + body


def smtp(incoming, failure):
    errors = {422: b"554 rejected\r\n", 429: b"451 slow down\r\n", 503: b"451 try again\r\n"}
    yield b"220 ready\r\n"
    while True:
        command = _line(incoming).upper()
        if command.startswith(b"MAIL") and failure in {401, 403}:
            yield b"530 authentication required\r\n"
        elif command == b"DATA":
            yield b"354 go on\r\n"
            while _line(incoming) != b".":
                pass
            yield errors.get(failure, failure)
        else:
            yield b"221 bye\r\n" if command == b"QUIT" else b"250 ok\r\n"
