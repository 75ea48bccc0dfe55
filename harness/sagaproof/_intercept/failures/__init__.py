"""Fail a call to a mock or an observed object in the way that its real client would."""

from sagaproof._intercept.failures.client import Client
from sagaproof._intercept.failures.libraries import is_client
from sagaproof._intercept.failures.lookup import client_of

__all__ = ["Client", "client_of", "is_client"]
