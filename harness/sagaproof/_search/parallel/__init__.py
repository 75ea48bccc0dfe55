"""Run plans in this process, in forked workers or on a cluster."""
