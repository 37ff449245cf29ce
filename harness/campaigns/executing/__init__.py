"""Executes runs in worker processes, as many at once as the machine has room for."""
