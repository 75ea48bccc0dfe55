"""Drivers that play the model inside an agent framework, or the client of an MCP server."""
