"""Find out whether an SDK or a retry library may have sent a request before the one that failed.

The evidence is mostly in the local variables of the traceback. If an error has passed through a library whose
version or variables are not recognized, nothing is proven and an earlier request is assumed.
"""

import sys
from collections.abc import Callable, Mapping
from types import FrameType
from typing import Any, Final

from sagaproof.saga._tools.client_errors import (
    attribute,
    frames,
    header,
    is_a,
    local_values,
    response_of,
    status_of,
)
from sagaproof.saga._versions import version_of

TESTED: Final = {
    "aiohttp": ("aiohttp", 3),
    "aiohttp_retry": ("aiohttp-retry", 2),
    "aiosmtplib": ("aiosmtplib", 6),
    "botocore": ("botocore", 1),
    "formance_sdk_python": ("formance-sdk-python", 9),
    "httpx": ("httpx", 0),
    "httpx2": ("httpx2", 2),
    "hubspot": ("hubspot-api-client", 12),
    "requests": ("requests", 2),
    "resend": ("resend", 2),
    "slack_sdk": ("slack-sdk", 3),
    "stripe": ("stripe", 17),
    "tenacity": ("tenacity", 9),
    "twilio": ("twilio", 9),
    "urllib3": ("urllib3", 2),
}
"""For each package whose internals serve as proof: its distribution, and the tested major version."""


def may_have_retried(error: BaseException) -> bool:
    """Return whether a library that the error passed through cannot rule out an earlier request."""
    if is_stripes_response_for_the_key(error):
        return _by_tenacity(error, frames(error, "tenacity"))  # an outer retry may have had another key
    modules = {
        frame.f_globals.get("__name__") or ""
        for frame in frames(error)
        if frame.f_code.co_name != "raise_for_status"  # a response is read through its public attributes
    }
    if not all(_is_recognized(module.partition(".")[0]) for module in modules):
        return True
    if _by_stainless(error):
        return True
    for name, check in _CHECKS.items():
        inside = frames(error, name)
        # An error that the library caught has only some of its frames. The one that it then raised has all.
        if inside and inside[0] is not frames(error)[0] and check(error, inside):
            return True
    return False


def _is_recognized(name: str) -> bool:
    if name not in TESTED:
        return True
    distribution, major = TESTED[name]
    return str(version_of(name, distribution)).startswith(f"{major}.")


def is_stripes_response_for_the_key(error: BaseException) -> bool:
    """Stripe's SDK repeats a POST with the same key, so the endpoint's response holds for all attempts.

    Credentials, permissions and rate limits are checked before the key is looked up, and a DELETE has no key.
    """
    if not is_a(error, "stripe.StripeError"):
        return False
    if is_a(error, "stripe.CardError") or header(error, "Idempotent-Replayed") == "true":
        return True
    methods = {str(method).lower() for method in local_values(frames(error, "stripe"), "method")}
    return is_a(error, "stripe.InvalidRequestError") and bool(methods) and "delete" not in methods


def _by_stripe(error: BaseException, inside: list[FrameType]) -> bool:
    if is_a(error, "stripe.APIConnectionError"):
        return set(local_values(inside, "num_retries")) != {0}
    if not is_a(error, "stripe.StripeError") or status_of(error) is None:
        return False
    # A response does not record the number of attempts, so only a client without retries gives proof.
    setting = "max_network_retries"
    limits = [given.get(setting) for given in local_values(inside, "options") if isinstance(given, dict)]
    defaults = [attribute(instance, "_options") for instance in local_values(inside, "self")]
    defaults = [options for options in defaults if hasattr(options, setting)]
    limits += [getattr(options, setting) for options in defaults]
    return not defaults or next((limit for limit in limits if limit is not None), 0) != 0


def _by_generated_client(error: BaseException, _inside: list[FrameType]) -> bool:
    """These leave retries to urllib3, whose response lists them."""
    is_response = is_a(error, "hubspot.ApiException", "kubernetes.ApiException")
    return is_response and not is_a(response_of(error), "urllib3.HTTPResponse")


def _by_formance(_error: BaseException, inside: list[FrameType]) -> bool:
    policies = local_values(inside, "retry_config")
    return not policies or any(policy is not None for policy in policies)


def _by_resend(_error: BaseException, inside: list[FrameType]) -> bool:
    """Resend's own HTTP clients make one attempt. An application can replace them."""
    is_async = any(is_a(instance, "resend.AsyncRequest") for instance in local_values(inside, "self"))
    setting = "default_async_http_client" if is_async else "default_http_client"
    client = attribute(sys.modules.get("resend"), setting)
    return client is not None and not type(client).__module__.startswith("resend.")


def _by_slack(error: BaseException, inside: list[FrameType]) -> bool:
    """By default, Slack's client sends a request again if its connection is reset."""
    if states := local_values(inside, "retry_state"):
        return any(attribute(state, "current_attempt") != 0 for state in states)
    handlers = attribute(error, "response", "_client", "retry_handlers")
    if not isinstance(handlers, list):
        return True
    harmless = ("slack_sdk.RateLimitErrorRetryHandler", "slack_sdk.AsyncRateLimitErrorRetryHandler")
    return not all(is_a(handler, *harmless) for handler in handlers)


def _by_twilio(error: BaseException, inside: list[FrameType]) -> bool:
    """Twilio's errors keep no response, so only the settings of its session give proof."""
    if not is_a(error, "twilio.TwilioException"):
        return False
    clients = [
        attribute(instance, "domain", "twilio", "http_client") for instance in local_values(inside, "self")
    ]
    own = [
        client
        for client in clients
        if type(client).__module__.startswith("twilio.") and hasattr(client, "session")
    ]
    if not own:
        return True
    session, method = own[0].session, attribute(error, "method")
    if is_a(own[0], "twilio.AsyncTwilioHttpClient"):
        return method != "POST" or not (session is None or is_a(session, "aiohttp.ClientSession"))
    adapters = attribute(session, "adapters")
    if not isinstance(adapters, Mapping):
        return session is not None
    return any(_resends(attribute(adapter, "max_retries"), method) for adapter in adapters.values())


def _resends(policy: Any, method: str | None) -> bool:
    """Return whether a urllib3 policy repeats a request that has been sent."""
    methods = attribute(policy, "allowed_methods")
    return attribute(policy, "total") != 0 and (not methods or method in methods)


def _by_stainless(error: BaseException) -> bool:
    """SDKs that Stainless generates, such as OpenAI's and Anthropic's, number their attempts in a header."""
    headers = attribute(error, "request", "headers")
    if not isinstance(headers, Mapping) or not any(str(name).startswith("x-stainless-") for name in headers):
        return False
    return headers.get("x-stainless-retry-count") != "0"


def _by_aiohttp_retry(_error: BaseException, inside: list[FrameType]) -> bool:
    return set(local_values(inside, "current_attempt")) != {1}


def _by_tenacity(_error: BaseException, inside: list[FrameType]) -> bool:
    numbers = {attribute(state, "attempt_number") for state in local_values(inside, "retry_state")}
    return bool(inside) and numbers != {1}


_CHECKS: Final[dict[str, Callable[[BaseException, list[FrameType]], bool]]] = {
    "aiohttp_retry": _by_aiohttp_retry,
    "formance_sdk_python": _by_formance,
    "hubspot": _by_generated_client,
    "kubernetes": _by_generated_client,
    "resend": _by_resend,
    "slack_sdk": _by_slack,
    "stripe": _by_stripe,
    "tenacity": _by_tenacity,
    "twilio": _by_twilio,
}
