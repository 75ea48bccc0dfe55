"""Keep a backend's response in the form in which HTTP/1 sends it, for a client's own parser."""

from sagaproof._wire.messages import Headers, Response, header


def message_bytes(status_line: str, headers: Headers, body: bytes) -> bytes:
    """Return the bytes of a response."""
    head = [status_line, *(f"{name}: {value}" for name, value in headers)]
    return "\r\n".join([*head, "", ""]).encode("latin-1", "replace") + body


def received(
    method: str, status: int, reason: str, headers: Headers, body: bytes, *, version: int = 11
) -> Response:
    """Return a response that reaches the client with this very status line and these headers."""
    framed = body
    has_body = method != "HEAD" and status not in {204, 304}
    if has_body and (header(headers, "transfer-encoding") or "").lower() == "chunked":
        framed = (b"%x\r\n%b\r\n" % (len(body), body) if body else b"") + b"0\r\n\r\n"
    sent = message_bytes(f"HTTP/{version / 10} {status} {reason}", headers, framed)
    return Response.of_backend(status, headers, body, sent)
