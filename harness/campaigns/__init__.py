"""Campaigns: many runs defined in one file, with pass criteria (the gate). Built-in ones are the YAML files here."""
