"""Running: executes one plan in any environment, records what happens, and checks the record."""
