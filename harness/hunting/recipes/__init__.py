"""Generates the runs of a hunt. Each recipe generates one kind of run from a seed."""
