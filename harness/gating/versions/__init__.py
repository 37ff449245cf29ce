"""Finds what differs between the base and the change, and builds and ships both versions."""
