"""The demonstrations that the Makefile runs."""
