"""Learn from the errors of fault-free calls which responses and arguments a tool needs."""
