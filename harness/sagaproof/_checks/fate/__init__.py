"""The state of each effect of a run, its reason, and who can know of it. See `derive.fates_of`."""
