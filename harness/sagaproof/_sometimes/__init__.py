"""Sometimes properties: states that a campaign should reach at least once."""
