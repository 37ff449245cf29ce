"""Repeats the failed runs of a real system on both versions, to find out whose failure it is."""
