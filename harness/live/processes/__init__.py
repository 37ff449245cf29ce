"""Runs nodes as local processes.

| module | what |
|---|---|
| `environment` | the environment `process` |
| `process` | a member that speaks over stdio |
| `orphans` | ends and reaps the processes that a node leaves behind |
| `tcp` | a member that has TCP links to the others |
| `versions` | nodes that run another version, and upgrades between two |
"""
