"""Answers "Is it still correct?" and "Do the base's checks still hold?" in simulation."""
