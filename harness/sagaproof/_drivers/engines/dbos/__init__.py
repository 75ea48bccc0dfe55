"""The driver for DBOS workflows."""
