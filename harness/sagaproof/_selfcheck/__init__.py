"""Test the checks against planted bugs and correct sagas, and compare with simpler strategies."""
