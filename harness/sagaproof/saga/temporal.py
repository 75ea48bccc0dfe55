"""Run sagas on Temporal, across many hosts. Needs `pip install 'temporalio>=1.30'`."""

from sagaproof import saga
from sagaproof.saga._temporal.client import decide
from sagaproof.saga._temporal.runtime import TemporalRuntime

__all__ = ["TemporalRuntime", "decide"]

# In a workflow, the SDK's sandbox would resolve a lazy name to a second copy of its class.
for _name in saga.__all__:
    getattr(saga, _name)
