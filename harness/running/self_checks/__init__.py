"""Self-checks of the harness, which must pass before it reports a verdict."""
