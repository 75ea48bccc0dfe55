"""What happened to each effect of a run, why, and who can know of it. `derive.fates_of` is the way in."""
