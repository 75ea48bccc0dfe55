"""Generate scripts and fault plans with Hypothesis, and run them with the explorer's runner and checks."""
