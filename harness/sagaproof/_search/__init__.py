"""The search: enumerate fault plans, prune and run them, and collect the findings."""
