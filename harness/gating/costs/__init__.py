"""Decides from measured costs, simulated or real, whether a change is slower."""
