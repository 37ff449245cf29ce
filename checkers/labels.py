"""Plain words for the checkers whose names only this project uses."""

_LABELS = {
    "bite": "fault effect",
    "growth": "log and memory size",
    "rest": "idle traffic",
    "spreading": "replication lag",
    "takeover": "failover limit",
    "tombstones": "tombstone cleanup",
}
FIGURES = {
    ("stats", "ok_ppm"): "answered_ppm",
    ("availability", "longest_gap_ms"): "longest_gap_in_the_main_phase_ms",
    ("availability", "outage_ppm"): "outage_in_the_main_phase_ppm",
    ("progress", "first_ok_ms"): "ms_to_the_first_success_after_fault",
    ("progress", "idle_ms"): "ms_without_requests_after_fault",
}
"""(checker, a stored key of its coverage) -> a more exact name for reports"""


def label(checker: str) -> str:
    """Return what summaries call a checker: its name, unless that means nothing to a newcomer."""
    return _LABELS.get(checker, checker)
