"""Report the declared services and writes that no run has called as gaps."""

from collections.abc import Collection, Iterable, Iterator

from sagaproof._model.notice import Notice
from sagaproof._rest.lookup import rest_dialect_of
from sagaproof._wire.declarations import ObservedService
from sagaproof._wire.observed import ObservedSystem
from sagaproof._wire.vendor import VendorDialect
from sagaproof._world.system import System, dialect_of


def uncalled_services(
    systems: Iterable[System], called: Collection[str], *, is_whole: bool
) -> Iterator[Notice]:
    """Yield at most one gap for each service, given the operations that were `called`.

    A service that only takes alerts needs a fault to be called, so it counts only if the search `is_whole`.
    """
    reached = {operation.partition(".")[0] for operation in called}
    for system in systems:
        if system.name in reached:
            speaker = dialect_of(system) or system
            declaring = speaker if isinstance(speaker, ObservedSystem) else rest_dialect_of(system)
            if declaring is not None:
                unused = [name for name in declaring.declared_writes() if name not in called]
                if unused:
                    yield unused_writes(unused)
            continue
        if isinstance(system, ObservedSystem) and system.spec.lent and not system.spec.routes:
            continue  # its calls count for the services whose steps they undo
        dialect = dialect_of(system)
        if isinstance(dialect, VendorDialect) and dialect.is_expected:
            text = (
                f"no call reached {system.name} as {dialect.vendor} in the saga. If one should, check that "
                "no mock replaces its client"
            )
            yield Notice("unused", system.name, text)
        elif isinstance(system, ObservedSystem) and (is_whole or not _only_takes_alerts(system.spec)):
            text = f"no call reached {system.name}, so it got no faults. {_what_to_check(system)}"
            yield Notice("unused", system.name, text)


def unused_writes(names: Iterable[str]) -> Notice:
    """Return the gap for declared writes that no run called, although their service was called."""
    listed = ", ".join(names)
    return Notice("unused", listed, f"no run called these declared writes: {listed}")


def _only_takes_alerts(spec: ObservedService) -> bool:
    return bool(spec.writes) and all(write.alert for write in spec.writes)


def _what_to_check(system: ObservedSystem) -> str:
    if not system.has_target:
        return f"{system.spec.target!r} is no variable of the test, and nothing that can be imported"
    return _how_to_reach(system.spec)


def _how_to_reach(spec: ObservedService) -> str:
    if _only_takes_alerts(spec):
        return "Check that the saga alerts after a failure, and that no mock replaces the function that does"
    if spec.is_object:
        return (
            "Check that the saga calls the declared methods of this very object. If the test replaces it, "
            "as with mock.patch or monkeypatch, observe the replacement: pass the target of the patch, as "
            "a string"
        )
    if spec.is_mail:
        return "Check that the saga uses smtplib, aiosmtplib or Django's mail, and that no mock replaces them"
    if spec.is_mock:
        return "Pass the variable of the test that holds the mock, or the target of its patch, as a string"
    if spec.is_aws:
        return "Check that the saga uses boto3, and that no mock replaces its client"
    return (
        "Check that its address is the one that the saga requests, and that no mock replaces the client or "
        "the function that calls it; if one does, observe that mock instead"
    )
