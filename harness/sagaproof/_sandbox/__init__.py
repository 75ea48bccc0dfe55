"""Control time, randomness, event loops and threads while the code under test runs."""
