"""Runs the services of a Compose file as the nodes of a cluster (docs/compose.md).

Each replica runs in the network namespace of a *pod* (service_pod.py), which has the replica's addresses, names and
packet filters. The pod starts, stops and is replaced together with the replica's container (networks.py).
"""
