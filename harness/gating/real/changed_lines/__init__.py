"""Observes which of a real system's changed lines run."""
