"""Build, merge, compare and render reports. `schema` defines the data that every format is rendered from."""
