"""Support for tool calls: argument schemas, serialization, results and error classification."""
