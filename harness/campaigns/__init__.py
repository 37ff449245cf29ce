"""Campaigns: many runs defined in one file, with pass criteria (README.md). The built-in ones are in built_in/."""
