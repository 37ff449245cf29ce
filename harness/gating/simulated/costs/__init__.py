"""Answers "Did it get slower?" by comparing the measurements of two versions (README.md)."""
