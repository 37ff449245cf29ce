"""Compares the computation, memory and disk space that two versions of a protocol use in long runs."""
