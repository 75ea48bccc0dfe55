"""The failure of a machine that tested nothing. The pytest plugin imports it without Hypothesis."""

__all__ = ["VacuousMachine"]


class VacuousMachine(AssertionError):
    """A machine found nothing because it exercised nothing."""
