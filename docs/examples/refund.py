"""The refund of the page on the bundled fakes, in a version that passes at level strict."""

import time

import httpx

BILLING, CRM, DESK = "https://billing.test", "https://crm.test", "https://desk.test"


def refund(ticket):
    steps = [
        (BILLING, "issue_credit", "/credits", {"customer": "cus_7", "amount": 250000}),
        (CRM, "add_note", f"/tickets/{ticket}/notes", {"text": "credited"}),
    ]
    begun, began = [], time.monotonic()
    with httpx.Client(timeout=5) as http:
        for service, operation, path, body in steps:
            key = f"{ticket}-{operation}"
            begun.append(f"{service}/operations/{operation}/{key}")  # before the call
            if not succeeds(http, service + path, body, key=key):
                return unwind(http, begun, began, f"{operation} failed")
    return "completed"


def unwind(http, begun, began, cause):
    left = []
    for step in reversed(begun):
        known = time.monotonic() - began < 24 * 3600  # after a day the service may have forgotten the key
        if not known or not succeeds(http, f"{step}/undo", tries=5):
            left.append(step)
    if not left:
        return "compensated"
    package = {"cause": cause, "begun": begun, "left": left}
    case = {"title": "A refund could not be undone", "package": package}
    if not succeeds(http, f"{DESK}/cases", case, key=left[0], tries=10):
        raise RuntimeError(f"could not escalate: {case}")
    return "escalated"


def succeeds(http, url, body=None, *, key=None, tries=1):
    """Whether the service has certainly done it."""
    headers = {"Idempotency-Key": key} if key else {}
    for attempt in range(tries):
        wait = 2**attempt
        try:
            response = http.post(url, json=body, headers=headers)
            done = response.is_success and response.status_code != 202  # 202 is only accepted
            if done and "error" not in response.json():
                return True
            if response.status_code in {400, 401, 403, 404, 405, 422}:
                return False  # a retry cannot help
            wait = int(response.headers.get("Retry-After", wait))
        except httpx.HTTPError, ValueError:
            pass
        if attempt + 1 < tries:
            time.sleep(wait)
    return False
