"""The public API and the pytest plugin."""
