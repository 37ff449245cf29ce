"""Lets a benchmark count the CPU time of all its descendants."""

import ctypes

PR_SET_CHILD_SUBREAPER = 36


def adopt_orphans() -> None:
    """Become the parent of the descendants that lose theirs, so that their CPU time counts too."""
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
