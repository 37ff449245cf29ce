"""Sanity checks on the test run itself, and the outcomes of the user's own assertions."""
