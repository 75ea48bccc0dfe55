"""The failure of a machine that tested nothing. The pytest plugin imports it without Hypothesis."""


class VacuousMachine(AssertionError):
    """A machine found nothing because it exercised nothing."""
