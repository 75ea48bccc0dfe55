"""The ledger as Formance's v2 API.

A posting debits its destination and credits its source, so a balance is the debits less the credits. The
fake has one currency in each account: a second asset of `users:1` is kept in the account `users:1/eur`.
"""

import re
from collections import Counter
from collections.abc import Mapping
from math import inf
from typing import Any, ClassVar, Final

from sagaproof import Refusal, operation
from sagaproof.dialects import Dialect, variant
from sagaproof_fakes._money import exponent, is_currency
from sagaproof_fakes._nested_fields import require_known
from sagaproof_fakes._records import Row
from sagaproof_fakes.ledger import Ledger
from sagaproof_fakes.ledger._postings import Balance, Posting
from sagaproof_fakes.ledger.dialects._formance_values import Cursor, as_metadata, as_timestamp, is_at

__all__ = ["Formance"]

_BASE: Final = "/api/ledger/v2/{ledger}"
_WORLD: Final = "world"
_ADDRESS: Final = re.compile(r"[\w-]+(:[\w-]+)*", re.ASCII)
_ASSET: Final = re.compile(r"[A-Z][A-Z0-9]{0,16}(_[A-Z]{1,16})?(/[0-9]{1,6})?")
_POSTING: Final = frozenset({"amount", "asset", "source", "destination"})
_FIELDS: Final = {"postings": _POSTING}
_LEDGER: Final = re.compile(r"[\w-]{1,63}", re.ASCII)
_PAGE_SIZE: Final = 15
_PAGE_SIZE_MAX: Final = 100
_CODES: Final = {
    "not_found": "NOT_FOUND",
    "no_ledger": "LEDGER_NOT_FOUND",
    "insufficient_funds": "INSUFFICIENT_FUND",
    "already_reversed": "ALREADY_REVERT",
    "no_postings": "NO_POSTINGS",
    "reference_in_use": "CONFLICT",
    "key_in_use": "CONFLICT",
}


class Formance(Dialect[Ledger]):
    """Transactions, their reversal, and balances."""

    vendor = "Formance"
    speaks_for = Ledger
    hosts = ("*.formance.cloud", "localhost")
    faults = Dialect.faults - {"429-bare", "key-expired"}
    key_header = "Idempotency-Key"
    key_lifetime_s = inf
    replay_header = "Idempotency-Hit"
    header_parameters = ("Formance-Bigint-As-String",)
    wire_names: ClassVar = {
        "GET *": ("?*", "?pageSize", "$match", "$and"),
        "POST *": ("*", "?atEffectiveDate", "?dryRun", "?force"),
        "POST */transactions": ("force",),
        "POST */token": ("?*",),
    }
    stored: ClassVar = {
        "POST /api/auth/oauth/token": ("grant_type", "client_id", "client_secret", "scope"),
        f"GET {_BASE}/transactions": ("$match", "$and"),
        f"GET {_BASE}/aggregate/balances": ("$match", "$and"),
    }
    derived = frozenset({"reverses"})

    @operation(effect="read", route="POST /api/auth/oauth/token", traits=("untracked",))
    def get_token(self) -> dict[str, Any]:
        """Accept any credentials."""
        return {"access_token": "test", "token_type": "Bearer"}

    @operation(
        effect="compensable",
        route=f"POST {_BASE}/transactions",
        ref="data.id",
        undo=("offset_transfer", "reverse_transfer"),
    )
    def post_transfer(
        self,
        *,
        ledger: str,
        postings: list[Any] | None = None,
        reference: str | None = None,
        metadata: dict[str, Any] | None = None,
        timestamp: str | None = None,
        force: bool = False,
        dry_run: bool = False,
        script: dict[str, Any] | None = None,
        reverses: str | None = None,  # noqa: ARG002  # derived, as the reference of `offset_transfer`
    ) -> dict[str, Any]:
        """Post a transaction. Only `world` may be overdrawn, unless `force` is true."""
        self._check_ledger(ledger)
        if dry_run or script:
            raise self.not_modelled("a dry run" if dry_run else "Numscript")
        require_known(self, _FIELDS, {"postings": postings})
        details = {"ledger": ledger, "metadata": as_metadata(metadata), "movements": postings}
        if timestamp is not None:
            details["effective_at"] = as_timestamp(timestamp)
        if not postings:
            raise Refusal(400, "no_postings", "transaction has no postings")
        for posting in postings:
            if not _is_posting(posting):
                raise Refusal(400, "invalid_posting", f"invalid posting: {posting}")
        if reference and self.fake.transfers.where(reference=reference):
            raise Refusal(409, "reference_in_use", f"the reference {reference} is already used")
        lines = self._move(postings, force=force)
        return self._posted(self.fake._booked("transfer", "posted", None, lines, reference, **details))

    offset_transfer = variant(
        post_transfer,
        effect="compensable",
        route=f"POST {_BASE}/transactions",
        ref="reverses",
    )

    @operation(
        effect="compensable",
        route=f"POST {_BASE}/transactions/{{transaction}}/revert",
        status=201,
        ref="transaction",
    )
    def reverse_transfer(
        self,
        *,
        ledger: str,
        transaction: int,
        metadata: dict[str, Any] | None = None,
        force: bool = False,
        at_effective_date: bool = False,
        dry_run: bool = False,
    ) -> dict[str, Any]:
        """Post the opposite of a transaction, once."""
        if dry_run:
            raise self.not_modelled("a dry run")
        marked = {**as_metadata(metadata), "com.formance.spec/state/reverts": str(transaction)}
        row = self._transaction(ledger, transaction)
        if row["status"] == "reversed":
            raise Refusal(400, "already_reversed", "transaction already reverted")
        if row["kind"] == "reversal":
            raise self.not_modelled("reverting a reversal")
        opposite = _opposite(_movements(row))
        self._check_funds(opposite, force=force)
        reversal = self.fake.transfers[self.fake.reverse_transfer(transfer_id=row["id"])["id"]]
        details = {"ledger": ledger, "metadata": marked, "movements": opposite}
        if at_effective_date:
            details["effective_at"] = _view(row)["timestamp"]
        return self._posted(self.fake.transfers.patch(reversal["id"], **details))

    @operation(effect="read", route=f"GET {_BASE}/transactions/{{transaction}}", ref="transaction")
    def get_transfer(self, *, ledger: str, transaction: int) -> dict[str, Any]:
        """Read a transaction."""
        return {"data": _view(self._transaction(ledger, transaction))}

    @operation(effect="read", route=f"GET {_BASE}/transactions")
    def list_transfers(
        self, *, ledger: str, page_size: int = _PAGE_SIZE, cursor: str | None = None, **query: Any
    ) -> dict[str, Any]:
        """List the transactions, the newest first: all, or those that match a query."""
        self._check_ledger(ledger)
        if page_size < 0:
            raise Refusal(400, "invalid", "invalid pageSize")
        usual_size, first = _PAGE_SIZE, inf
        if cursor:
            query, usual_size, first = Cursor.decoded(cursor)
        size = min(page_size or usual_size, _PAGE_SIZE_MAX)
        found = [
            _view(row) for row in reversed(self.fake.transfers.rows.values()) if row["kind"] != "pending"
        ]
        for field, value in self._wanted(query, r"reference|account|source|destination|metadata\[.+\]"):
            found = [one for one in found if _has(one, field, value)]
        found = [one for one in found if one["id"] <= first]
        page = {"data": found[:size], "hasMore": len(found) > size, "pageSize": size}
        if page["hasMore"]:
            page["next"] = Cursor(query, size, found[size]["id"]).encoded()
        return {"cursor": page}

    @operation(effect="read", route=f"GET {_BASE}/accounts/{{address}}", ref="address")
    def get_account(self, *, ledger: str, address: str, expand: str = "") -> dict[str, Any]:
        """Read an account, with its balances if `expand` is "volumes"."""
        self._check_ledger(ledger)
        volumes = self._volumes(address)
        if not volumes:
            raise Refusal(404, "not_found", "not found")
        if expand not in {"", "volumes"}:
            raise self.not_modelled(f"expand={expand}")
        return {"data": {"address": address, "metadata": {}, **({"volumes": volumes} if expand else {})}}

    @operation(effect="read", route=f"GET {_BASE}/aggregate/balances")
    def get_balances(self, *, ledger: str, **query: Any) -> dict[str, Any]:
        """Add up the balances of the accounts that match an address."""
        self._check_ledger(ledger)
        wanted = self._wanted(query, "address")
        sums: Counter[str] = Counter()
        for row in self.fake.accounts.rows.values():
            if all(is_at(_address(row["id"]), pattern) for _, pattern in wanted):
                sums[_asset(row["currency"])] += _balance(row)
        return {"data": dict(sums)}

    def choose(self, name: str, args: dict[str, Any]) -> str:
        """Treat the opposite postings of an earlier transaction of the run as its compensation."""
        if name == "list_transfers" and args.get("cursor"):
            args.setdefault("page_size", 0)  # the size in the cursor applies, and not the default
        if name != "post_transfer" or not isinstance(postings := args.get("postings"), list):
            return name
        effects = self.effects_of_run()
        undone = {effect.undoes for effect in effects}
        opposites = [
            effect
            for effect in effects
            if effect.operation == name and len(postings) == len(effect.args["postings"])
            if all(one in postings for one in _opposite(effect.args["postings"]))
        ]
        if not opposites:
            return name
        args["reverses"] = max(opposites, key=lambda effect: (effect.id not in undone, effect.id)).ref
        return "offset_transfer"

    def error(self, status: int, code: str, message: str, name: str) -> Any:  # noqa: ARG002
        """Return an error with one of the codes that the SDK accepts."""
        return {
            "errorCode": _CODES.get(code, "INTERNAL" if status >= 500 else "VALIDATION"),
            "errorMessage": message,
        }

    def status(self, status: int, code: str) -> int:
        """Report a conflict with the state of an account as 400."""
        return 400 if status in {409, 422} and _CODES.get(code) != "CONFLICT" else status

    def _wanted(self, query: Any, fields: str) -> list[tuple[str, Any]]:
        """Return the fields and values that a query of `$match` and `$and` asks for."""
        is_known = isinstance(query, Mapping) and query.keys() <= {"$match", "$and"}
        match, parts = (query.get("$match", {}), query.get("$and", [])) if is_known else (None, None)
        is_known = isinstance(match, Mapping) and all(re.fullmatch(fields, name) for name in match)
        if not (is_known and isinstance(parts, list)):
            raise self.not_modelled(f"the query {query}")
        if len(query) > 1 or len(match or {}) > 1:
            raise Refusal(400, "invalid", "each object of a query has one key: combine conditions with $and")
        return [*dict(match or {}).items(), *(one for part in parts for one in self._wanted(part, fields))]

    def _volumes(self, address: str) -> dict[str, Any]:
        return {
            _asset(row["currency"]): {
                "input": row["debits"],
                "output": row["credits"],
                "balance": _balance(row),
            }
            for row in self.fake.accounts.rows.values()
            if _address(row["id"]) == address
        }

    def _posted(self, row: Row) -> dict[str, Any]:
        addresses = (one[side] for one in row["movements"] for side in ("source", "destination"))
        return {"data": {**_view(row), "postCommitVolumes": {one: self._volumes(one) for one in addresses}}}

    def _check_ledger(self, ledger: str) -> None:
        if not _LEDGER.fullmatch(ledger):
            raise Refusal(404, "no_ledger", f"no ledger can have the name {ledger!r}")
        for row in self.fake.transfers.rows.values():
            if row.get("ledger", ledger) != ledger:
                raise self.not_modelled(f"a second ledger, {ledger!r} beside {row['ledger']!r}")

    def _transaction(self, ledger: str, number: int) -> Row:
        self._check_ledger(ledger)
        row = self.fake.transfers.get(f"tr_{number}")
        if row is None or row["kind"] == "pending":
            raise Refusal(404, "not_found", "not found")
        return row

    def _account(self, address: str, asset: str) -> str:
        """Return the account that holds an asset of an address, which is opened on first use."""
        fake, currency = self.fake, _currency(asset)
        name = address if (fake.accounts.get(address) or {}).get("currency", currency) == currency else None
        name = name or f"{address}/{currency}"
        if name not in fake.accounts:
            row = {"id": name, "status": "open", "name": address, "kind": "asset", "currency": currency}
            fake._insert(fake.accounts, {**row, "overdraft": True, "implicit": True, **Balance()._asdict()})
        return str(fake._account(name)["id"])

    def _check_funds(self, postings: list[Any], *, force: bool) -> Counter[str]:
        """Apply postings in order, and return by how much the balance of each account changes."""
        changes: Counter[str] = Counter()
        for posting in postings:
            source, destination = (
                self._account(posting[one], posting["asset"]) for one in ("source", "destination")
            )
            changes[source] -= posting["amount"]
            is_short = _balance(self.fake.accounts[source]) + changes[source] < 0
            if is_short and posting["source"] != _WORLD and not force:
                raise Refusal(
                    400, "insufficient_funds", f"account {posting['source']} has insufficient funds"
                )
            changes[destination] += posting["amount"]
        return changes

    def _move(self, postings: list[Any], *, force: bool) -> list[Posting]:
        """Post the net change of each account, since an entry has no account on both of its sides."""
        lines = [
            Posting(
                name, "debit" if change > 0 else "credit", abs(change), self.fake.accounts[name]["currency"]
            )
            for name, change in self._check_funds(postings, force=force).items()
            if change
        ]
        if not lines:
            raise self.not_modelled("a transaction that changes no balance")
        self.fake._post(lines)
        return lines


def _is_posting(posting: Any) -> bool:
    if not isinstance(posting, Mapping) or posting.keys() != _POSTING:
        return False
    texts = ((_ASSET, posting["asset"]), (_ADDRESS, posting["source"]), (_ADDRESS, posting["destination"]))
    is_amount = type(posting["amount"]) is int and posting["amount"] >= 0
    return is_amount and all(isinstance(text, str) and pattern.fullmatch(text) for pattern, text in texts)


def _opposite(postings: list[Any]) -> list[Any]:
    return [{**one, "source": one["destination"], "destination": one["source"]} for one in reversed(postings)]


def _has(transaction: Mapping[str, Any], field: str, value: object) -> bool:
    if field.startswith("metadata["):
        return bool(value == transaction["metadata"].get(field.removeprefix("metadata[")[:-1]))
    if field == "reference":
        return bool(value == transaction.get(field))
    sides = ("source", "destination") if field == "account" else (field,)
    return any(is_at(posting[side], value) for posting in transaction["postings"] for side in sides)


def _currency(asset: str) -> str:
    """Return `usd` for `USD/2`. Any other asset keeps its name."""
    code = asset.partition("/")[0].lower()
    return code if is_currency(code) and asset == _asset(code) else asset


def _asset(currency: str) -> str:
    if not is_currency(currency):
        return currency
    return f"{currency.upper()}/{exponent(currency)}".removesuffix("/0")


def _address(account: str) -> str:
    return account.partition("/")[0]


def _balance(account: Row) -> int:
    return int(account["debits"] - account["credits"])


def _movements(row: Row) -> list[Any]:
    """Return the postings of a transaction. One from set-up has only its two lines."""
    if "movements" in row:
        return list(row["movements"])
    sides = {line["direction"]: line["account"] for line in row["postings"]}
    asset = _asset(row["currency"])
    return [
        {"amount": row["amount"], "asset": asset, "source": sides["credit"], "destination": sides["debit"]}
    ]


def _view(row: Row) -> dict[str, Any]:
    return {
        "id": int(row["id"].removeprefix("tr_")),
        "postings": _movements(row),
        "metadata": row.get("metadata", {}),
        "timestamp": row.get("effective_at", row["created_at"]),
        "insertedAt": row["created_at"],
        "reverted": row["status"] == "reversed",
        **({"reference": row["reference"]} if row["reference"] else {}),
    }
