"""Example sagas, both correct and faulty, each with its expected findings."""
