"""Infer the arguments of `explore` for an ordinary test, for `sagaproof init --from-test` and the audit."""
