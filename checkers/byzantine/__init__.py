"""Checkers for Byzantine fault tolerant (BFT) clusters: honest members must agree, and liars must be exposed.

Formats: nodes/bft/README.md.
"""
