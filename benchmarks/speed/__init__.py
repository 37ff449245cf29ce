"""Benchmarks of time, throughput and memory. Run one with ``python -m benchmarks.speed.NAME``."""
