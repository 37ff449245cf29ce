"""Replays a simulated run to record its messages, its steps and the state of its nodes."""
