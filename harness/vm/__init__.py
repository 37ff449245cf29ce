"""The environment ``vm``: executes a whole run in a deterministic guest (README.md)."""
