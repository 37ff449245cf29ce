"""Collects the answers to the gate's questions into its decision."""
