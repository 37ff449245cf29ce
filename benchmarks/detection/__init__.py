"""Benchmarks of what hunts and gates find. Run one with ``python -m benchmarks.detection.NAME``."""
