"""The recipes for short simulated runs, in the order of recipe_chances.py."""
