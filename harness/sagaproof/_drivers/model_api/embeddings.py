"""OpenAI's embeddings, with which many agents search their documents."""

import base64
import struct
import zlib
from typing import Any, Final

from sagaproof._drivers.model_api.api import Json
from sagaproof._wire.dialect import json_response
from sagaproof._wire.messages import Response

_DIMENSIONS: Final = 1536
_DIMENSIONS_OF_LARGE: Final = 3072


def embed(body: Json) -> Response:
    """Return a unit vector for each input. Equal inputs get equal vectors, which mean nothing else."""
    given = body["input"]
    inputs = [given] if isinstance(given, str) or isinstance(given[0], int) else given  # ints are tokens
    model = body.get("model", "")
    size = body.get("dimensions") or (_DIMENSIONS_OF_LARGE if model.endswith("-large") else _DIMENSIONS)
    data = []
    for index, text in enumerate(inputs):
        vector = [0.0] * size
        vector[zlib.crc32(repr(text).encode()) % size] = 1.0
        embedding: Any = vector
        if body.get("encoding_format") == "base64":
            embedding = base64.b64encode(struct.pack(f"<{size}f", *vector)).decode()
        data.append({"object": "embedding", "index": index, "embedding": embedding})
    usage = {"prompt_tokens": 1, "total_tokens": 1}
    return json_response(200, {"object": "list", "data": data, "model": model, "usage": usage})
