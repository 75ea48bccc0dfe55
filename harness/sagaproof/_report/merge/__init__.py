"""Merge the reports of shards and repeated runs."""
