"""Checks a recorded history, for the command ``check`` and the Python API."""
