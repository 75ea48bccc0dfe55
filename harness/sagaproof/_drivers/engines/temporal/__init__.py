"""Explore a Temporal workflow from its own test. Only `workflow_class` may be imported without the SDK."""
