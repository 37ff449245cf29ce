"""Answers "Did it get slower?" by running two versions in pairs and comparing their measurements (README.md)."""
