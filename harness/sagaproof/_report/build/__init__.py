"""Convert campaign results into the report schema."""
