"""A Compose file as a system under test. harness/live/compose runs it."""
