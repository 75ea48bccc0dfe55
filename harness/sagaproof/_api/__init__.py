"""The Python entry points (`@explore`, `replay`, `AgentMachine`), their options and the registry."""
