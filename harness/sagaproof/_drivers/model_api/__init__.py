"""Play the model of an agent at the HTTP API of its vendor, which leaves the agent unchanged."""
