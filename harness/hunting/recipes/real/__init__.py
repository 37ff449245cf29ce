"""The recipes for runs on real clusters, in the order of table.py."""
