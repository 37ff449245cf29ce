"""The recipes for runs on real clusters, in the order of recipe_time_shares.py."""
