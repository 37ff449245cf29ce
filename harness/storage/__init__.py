"""Storage: where runs are kept, and the files in a run directory (docs/formats.md)."""
