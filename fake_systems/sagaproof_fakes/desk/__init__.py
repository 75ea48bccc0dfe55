"""An escalation desk at `desk.test`, where a saga opens cases and a person resolves them.

| operation | route | effect | undone by |
|---|---|---|---|
| open_case | POST /cases | convergent | |
| acknowledge | POST /cases/{case_id}/acknowledge | convergent | |
| resolve | POST /cases/{case_id}/resolve | convergent | |
| get_case | GET /cases/{case_id} | read | |
| list_cases | GET /cases | read | |

`open_case` escalates. It is convergent, so a saga that missed the response can retry it with or without a
key. The first decision of `resolve` is final, and a different one gets 409 (`already_resolved`).
"""

from sagaproof_fakes.desk.system import Desk

__all__ = ["Desk"]
