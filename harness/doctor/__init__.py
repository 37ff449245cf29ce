"""``splitbrain doctor``: finds out whether a setup is ready for a hunt or a gate (docs/doctor.md)."""
