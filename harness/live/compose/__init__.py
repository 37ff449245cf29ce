"""Runs the services of a Compose file as the nodes of a cluster (docs/compose.md).

Each replica runs in the network namespace of a *pod* (harness/live/third_party/pod.py), which owns the replica's
addresses, names and packet filters.
"""
