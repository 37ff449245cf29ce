"""Measures each command, API function, checker and format at a usual size and at ten times that."""
