"""Runs nodes as local processes.

| module | what |
|---|---|
| `environment` | the environment `process` |
| `process` | the runner of any node that is a local process |
| `orphans` | ends and reaps the processes that a node leaves behind |
| `tcp` | the ports of a protocol's node that has TCP links to the others |
| `versions` | nodes that run another version, and upgrades between two |
"""
