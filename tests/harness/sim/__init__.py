"""The simulated world: its determinism, its disks, clocks and networks, and the planted bugs that it shows."""
