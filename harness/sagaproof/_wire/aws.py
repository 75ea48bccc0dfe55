"""Which AWS operations are safe to repeat, according to the service models that come with botocore."""

import os
from functools import cache
from importlib import import_module
from typing import Any, Final, NamedTuple

from sagaproof._wire.aws_batches import AwsBatch, batch_in_model

_REPEATABLE: Final = {
    "dynamodb": ("BatchWriteItem", "DeleteItem", "PutItem"),
    "ec2": (
        *("StartInstances", "StopInstances", "TerminateInstances", "ModifyInstanceAttribute"),
        *("CreateTags", "DeleteTags", "AttachVolume", "DetachVolume", "DeleteVolume", "DeleteSnapshot"),
    ),
    "s3": ("CompleteMultipartUpload", "DeleteObjects"),
    "sns": ("CreateTopic", "DeleteTopic"),
    "sqs": (
        "CreateQueue",
        "DeleteMessage",
        "DeleteMessageBatch",
        "ChangeMessageVisibilityBatch",
        "DeleteQueue",
    ),
}
"""Operations that change nothing more when they are repeated, although their models do not say so."""


class AwsOperation(NamedTuple):
    """The parameter that is an operation's idempotency `token`, and the parameters that it requires.

    `is_idempotent` says that equal requests have one effect even without a token. `batch` is set if the
    service can refuse single entries of a request.
    """

    token: str | None = None
    is_idempotent: bool = False
    required: tuple[str, ...] = ()
    batch: AwsBatch | None = None


def aws_operation(path: str) -> AwsOperation:
    """Describe an operation such as `ec2.CreateVolume`. Nothing is assumed of an unknown one."""
    service, _, name = path.partition(".")
    return _operations_of(service).get(name, AwsOperation())


@cache
def _operations_of(service: str) -> dict[str, AwsOperation]:
    model = _load_model(service)
    operations = {}
    for name, operation in model.get("operations", {}).items():
        request = model["shapes"][operation["input"]["shape"]] if "input" in operation else {}
        members = request.get("members", {})
        token = next((member for member, traits in members.items() if traits.get("idempotencyToken")), None)
        is_idempotent = (
            bool(operation.get("idempotent"))
            or operation.get("http", {}).get("method") in {"PUT", "DELETE"}
            or name in _REPEATABLE.get(service, ())
        )
        batch = batch_in_model(f"{service}.{name}", operation, model["shapes"])
        # An operation with a token is idempotent only for that token, and the client adds one per call.
        operations[name] = AwsOperation(
            token, is_idempotent and not token, tuple(request.get("required", ())), batch
        )
    return operations


def _load_model(service: str) -> dict[str, Any]:
    """Read a model from disk. Unlike a session, a loader needs no profile or credentials."""
    try:
        loaders, exceptions = import_module("botocore.loaders"), import_module("botocore.exceptions")
    except ImportError:  # then no call can reach the service either
        return {}
    try:
        loader = loaders.create_loader(os.environ.get("AWS_DATA_PATH"))
        return dict(loader.load_service_model(service, "service-2"))
    except exceptions.DataNotFoundError:
        return {}
