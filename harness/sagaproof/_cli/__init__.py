"""The `sagaproof` command: `main` registers a module for each subcommand, and `common` is shared by them."""
