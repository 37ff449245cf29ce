"""Executes runs in workers, as many at once as the machine has room for."""
