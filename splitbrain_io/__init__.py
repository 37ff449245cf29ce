"""Input and output that the harness and the board's commands share. It imports nothing else of the project."""
