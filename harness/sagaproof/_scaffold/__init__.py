"""Generate tests and settings for a user's project."""
