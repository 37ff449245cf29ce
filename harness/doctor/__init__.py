"""``splitbrain doctor``: finds out whether a set-up is ready for a hunt or a gate (docs/doctor.md)."""
