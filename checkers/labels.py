"""Plain words for the checkers whose names only this project uses."""

_LABELS = {
    "bite": "fault effect",
    "growth": "log and memory size",
    "rest": "idle traffic",
    "spreading": "replication lag",
    "takeover": "failover",
    "tombstones": "tombstone cleanup",
}


def label(checker: str) -> str:
    """Return what summaries call a checker: its name, unless that means nothing to a newcomer."""
    return _LABELS.get(checker, checker)
