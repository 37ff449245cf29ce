"""Runs one node per remote host: a machine reached over SSH, or a container on a remote Docker engine.

| module | what |
|---|---|
| `environment` | the environment `ssh`: what it can do, and how it drives a run |
| `host_group` | the hosts of one run: leases them, installs what nodes need, cleans up |
| `host` | operations on one host |
| `node` | the runner of a node on its host |
| `supervisor` | the parent process of a node, on its host |
| `feed` | streams a node's ports, trace and exit status from its host |
| `tunnel` | port forwarding through a host |
| `relay` | the program that runs on a host and proxies the links of its node |
| `relays` | all relays of a run as one network |
"""
