"""The recipes for short simulated runs, in the order of table.py."""
