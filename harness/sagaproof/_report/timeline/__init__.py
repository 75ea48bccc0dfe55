"""Convert the history of a run into timeline rows."""
