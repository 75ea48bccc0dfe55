"""Run sagas on Temporal, across many hosts. Needs `pip install 'temporalio>=1.16'`."""

from sagaproof.saga._temporal.client import decide
from sagaproof.saga._temporal.runtime import TemporalRuntime

__all__ = ["TemporalRuntime", "decide"]
