"""The redirect faults on the wire: a 303 to a result page, and the failure of that page.

The page is on the origin of the write, and its path says how it fails, so no state is needed to serve it.
"""

import re
from typing import Final

from sagaproof._inject.reply import Reply
from sagaproof._model.claim import CALL_HEADER, CallTag
from sagaproof._model.fault import Observed
from sagaproof._wire.dialect import json_response
from sagaproof._wire.messages import Failure, Outcome, Response, Target

_PAGE: Final = re.compile(r"/\.sagaproof/results/(?P<tag>[0-9]{1,9}\.[0-9]{1,9})/(?P<state>down|forbidden)")
_FORBIDDEN: Final = {"error": {"code": "forbidden", "message": "the result may not be read"}}


def see_other(write: Target, reply: Reply) -> Response:
    """Return the 303 for a write that was applied (RFC 9110, section 15.4.4)."""
    state = "down" if reply.learnt is Observed.REDIRECT_DOWN else "forbidden"
    location = f"{write.origin}/.sagaproof/results/{reply.tag.text}/{state}"
    return Response(303, [("location", location), (CALL_HEADER, reply.tag.text)])


def result_page(target: Target) -> tuple[Outcome, int] | None:
    """Return the outcome of a request for a result page, and the call of its write; None for any other."""
    found = _PAGE.fullmatch(target.path)
    if found is None:
        return None
    tag = CallTag.parse(found["tag"])
    if found["state"] == "down":
        return Failure.REFUSED, tag
    return json_response(403, _FORBIDDEN, [(CALL_HEADER, tag.text)]), tag
