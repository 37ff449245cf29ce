"""The search by steps: the fault ``step:rounds``, which runs the simulator's nodes in rounds (nemeses/steps.py)."""
