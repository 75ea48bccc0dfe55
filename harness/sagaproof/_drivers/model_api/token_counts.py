"""The routes that count the tokens of a request, which frameworks call to see whether it fits the model."""

from collections.abc import Callable, Mapping
from typing import Final

from sagaproof._drivers.model_api.api import Json
from sagaproof._wire.dialect import json_response
from sagaproof._wire.messages import Response

TOKEN_COUNTS: Final[Mapping[str, Callable[[Json], Response]]] = {
    "/responses/input_tokens": lambda _: json_response(
        200, {"object": "response.input_tokens", "input_tokens": 1}
    ),
    "/v1/messages/count_tokens": lambda _: json_response(200, {"input_tokens": 1}),
    ":countTokens": lambda _: json_response(200, {"totalTokens": 1}),
}
"""The routes by the end of their paths. Any request has one token, as in the usage of each response."""
