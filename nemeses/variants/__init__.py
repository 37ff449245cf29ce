"""Fault variants that are defined outside the file of their family. nemeses/registry.py lists them."""
