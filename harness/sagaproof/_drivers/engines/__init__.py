"""Drivers for workflow engines, one package for each."""
