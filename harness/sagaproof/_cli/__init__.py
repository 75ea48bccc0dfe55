"""The `sagaproof` command, with one module for each subcommand."""
