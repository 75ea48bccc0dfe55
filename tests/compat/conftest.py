"""The stored files of a release include test modules, which are data here."""

collect_ignore = ["data"]
