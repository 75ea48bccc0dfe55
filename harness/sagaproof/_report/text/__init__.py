"""Render a report as console text, Markdown or JUnit XML."""
