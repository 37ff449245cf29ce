"""Answers the gate's questions with runs on real clusters (README.md)."""
