"""Raft, section by section of the paper and the thesis."""
