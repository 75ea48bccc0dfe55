"""The server side of an SMTP session (RFC 5321), without I/O.

The greeting, each recipient and the end of a message are stages: requests to a dialect, which get faults.
The other commands only change the session.
"""

import re
from collections.abc import Iterator
from typing import Any, Final

from sagaproof._wire.mail_messages import fields_of_message
from sagaproof._wire.messages import SMTP, Failure, Outcome, Request, Response, Target

_PATH: Final = re.compile(r'(FROM|TO): ?<((?:"(?:[^"\\]|\\.)*")?[^<>]*)>( .*)?', re.IGNORECASE)
_STUFFED: Final = re.compile(rb"^\.", re.MULTILINE)
_END: Final = b"\r\n.\r\n"
_EXTENSIONS: Final = ("8BITMIME", "SMTPUTF8", "DSN", "ENHANCEDSTATUSCODES", "AUTH PLAIN LOGIN XOAUTH2")
_PARAMETERS: Final = {
    "MAIL": frozenset({"AUTH", "BODY", "ENVID", "RET", "SIZE", "SMTPUTF8"}),
    "RCPT": frozenset({"NOTIFY", "ORCPT"}),
}
"""The parameters after an address that do not change who gets the message, or when."""
_PROMPTS: Final = {"PLAIN": ("",), "XOAUTH2": ("",), "LOGIN": ("VXNlcm5hbWU6", "UGFzc3dvcmQ6")}
"""What each mechanism asks for. LOGIN's prompts are `Username:` and `Password:` in Base64."""


def smtp_target(host: str, port: int) -> Target:
    """Return the target of a connection to an SMTP server."""
    return Target("", SMTP, host.strip("[]").lower(), port, "CONNECT")


class SmtpSession:
    """One connection. Pass the client's bytes to `receive`, and each outcome of `stages` to `resolve`.

    `output` has the replies that the client has not read yet. `failure` says why no more will follow, and
    `call` is the number of the latest stage if that failed.
    """

    def __init__(self, target: Target, timeout_s: float | None, *, is_encrypted: bool = False) -> None:
        self.output = bytearray()
        self.failure: Failure | None = None
        self.call: int | None = None
        self.is_encrypted = is_encrypted
        self._target = target
        self._timeout_s = timeout_s
        self._input = bytearray()
        self._is_new, self._is_greeted, self._in_message = True, False, False
        self._prompts: list[str] | None = None
        self._sender: str | None = None
        self._recipients: list[str] = []

    def receive(self, data: bytes) -> None:
        """Take bytes from the client."""
        self._input += data

    def stages(self) -> Iterator[Request]:
        """Handle the complete commands so far, and yield each that is a stage."""
        if self._is_new:
            self._is_new = False
            yield self._stage("CONNECT")
        while self.failure is None:
            if self._in_message:
                end = (b"\r\n" + self._input).find(_END)
                if end < 0:
                    return
                yield self._message(self._take(end + len(_END) - 2)[:end])
            elif (end := self._input.find(b"\n")) < 0:
                return
            elif (stage := self._command(self._take(end + 1).decode("utf-8", "replace").strip())) is not None:
                yield stage

    def resolve(self, stage: Request, outcome: Outcome, call: int | None) -> None:
        """Reply to a stage. The body of a response has the `code` and the `text` of the reply."""
        name, code = stage.target.path, 0
        if isinstance(outcome, Response):
            code, text = outcome.decoded()["code"], outcome.decoded()["text"]
            self._reply(code, text)
        elif outcome is Failure.REFUSED and name != "CONNECT":  # a server that goes down says so
            code = 421
            self._reply(code, "4.3.2 Service shutting down")
        else:
            self.failure = outcome if isinstance(outcome, Failure) else Failure.RESET
        is_accepted = 200 <= code < 300
        self.call = None if is_accepted else call
        if is_accepted and name == "RCPT":
            self._recipients.append(stage.fields()["to"])
        elif code == 421 or (code and not is_accepted and name == "CONNECT"):
            self.failure = Failure.RESET

    def _take(self, size: int) -> bytes:
        taken = bytes(self._input[:size])
        del self._input[:size]
        return taken

    def _reply(self, code: int, *lines: str) -> None:
        for number, line in enumerate(lines, 1):
            text = " ".join(line.splitlines())
            self.output += f"{code}{' ' if number == len(lines) else '-'}{text}\r\n".encode(
                "ascii", "replace"
            )

    def _stage(self, name: str, **fields: Any) -> Request:
        target = self._target._replace(path=name)
        return Request(target, lambda _: Failure.REFUSED, timeout_s=self._timeout_s, params=fields)

    def _message(self, data: bytes) -> Request:
        fields = fields_of_message(_STUFFED.sub(b"", data))
        stage = self._stage("DATA", to=self._recipients, **fields, sender=self._sender)
        self._reset()
        return stage

    def _reset(self) -> None:
        self._sender, self._recipients, self._in_message = None, [], False

    def _command(self, line: str) -> Request | None:
        verb, _, rest = line.partition(" ")
        verb, path = verb.upper(), _PATH.fullmatch(rest.strip())
        if self._prompts is not None:
            self._authenticate()
        elif verb in {"MAIL", "RCPT", "DATA"}:
            is_valid = path is not None and (path[1].upper() == "TO") == (verb == "RCPT")
            return self._transaction(verb, path if is_valid else None)
        else:
            self._session_command(verb, rest.split())
        return None

    def _session_command(self, verb: str, words: list[str]) -> None:
        if verb in {"EHLO", "HELO"}:
            self._is_greeted = True
            self._reset()
            extensions = (*_EXTENSIONS, *(() if self.is_encrypted else ("STARTTLS",)))
            self._reply(250, self._target.host, *(extensions if verb == "EHLO" else ()))
        elif verb == "STARTTLS" and not self.is_encrypted:
            self.is_encrypted, self._is_greeted = True, False
            self._reset()
            self._reply(220, "2.0.0 Ready to start TLS")
        elif verb == "AUTH" and words and words[0].upper() in _PROMPTS:
            self._prompts = list(_PROMPTS[words[0].upper()][len(words) - 1 :])
            self._authenticate()
        elif verb in {"RSET", "NOOP"}:
            if verb == "RSET":
                self._reset()
            self._reply(250, "2.0.0 OK")
        elif verb == "QUIT":
            self._reply(221, "2.0.0 Bye")
            self.failure = Failure.RESET
        else:
            self._reply(502, "5.5.1 Command not implemented")

    def _authenticate(self) -> None:
        if self._prompts:
            self._reply(334, self._prompts.pop(0))
        else:
            self._prompts = None
            self._reply(235, "2.7.0 Authentication successful")

    def _transaction(self, verb: str, path: re.Match[str] | None) -> Request | None:
        is_in_order = {
            "MAIL": self._is_greeted and self._sender is None,
            "RCPT": self._sender is not None,
            "DATA": bool(self._recipients),
        }
        if not is_in_order[verb]:
            self._reply(503, "5.5.1 Bad sequence of commands")
        elif verb == "DATA":
            self._in_message = True
            self._reply(354, "End data with <CR><LF>.<CR><LF>")
        elif path is None:
            self._reply(501, "5.5.4 Syntax error in the address")
        elif unknown := _parameter_names(path[3] or "") - _PARAMETERS[verb]:
            self._reply(555, f"5.5.4 Parameter {min(unknown)} not implemented")
        elif verb == "MAIL":
            self._sender = path[2]
            self._reply(250, "2.1.0 OK")
        else:
            return self._stage("RCPT", to=path[2])
        return None


def _parameter_names(text: str) -> set[str]:
    return {word.partition("=")[0].upper() for word in text.split()}
