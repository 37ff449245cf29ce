"""The demonstrations that the Makefile runs.

| module | purpose |
|---|---|
| `cluster` | `make demo`: injects faults into clusters and checks them |
| `fleet_board` | `make fleet-demo`: agents share notes and tasks while nodes and workers die |
"""
