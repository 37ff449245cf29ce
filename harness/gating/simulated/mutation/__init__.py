"""Measures what a hunt can notice, by putting small mistakes into a protocol (harness/gating/README.md)."""
