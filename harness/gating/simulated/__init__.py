"""Answers the gate's questions about a protocol with simulated runs."""
