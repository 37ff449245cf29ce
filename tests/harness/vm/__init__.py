"""The deterministic guest."""
