"""Remembers failures: their ids, histories, needs and states (docs/failures.md)."""
