"""Checkers judge rightly: published histories, planted violations, and oracles that compute the same another way."""
