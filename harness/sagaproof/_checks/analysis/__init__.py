"""Queries over a history that several checks share."""
