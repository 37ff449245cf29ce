"""The tests. Directories mirror those of the source; ``docs/`` runs the examples in the manual."""
