"""Checkers of collections: sets, queues, counters, logs, ids."""
