"""Measure with coverage.py which lines of the compensation code ran under which plans."""
