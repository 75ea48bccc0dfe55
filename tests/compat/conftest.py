"""The stored files of a release include test modules, which are data here."""

collect_ignore = ["v0_1_0"]
