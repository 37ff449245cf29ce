"""What a hunt can choose from: a system's workloads, faults, roles, settings and load."""
