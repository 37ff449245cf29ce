"""Runs nodes as local processes.

| module | what |
|---|---|
| `environment` | the environment `process` |
| `process` | a member that speaks over stdio |
| `tcp` | a member that has TCP links to the others |
| `versions` | nodes that run another version, and upgrades between two |
"""
