"""Runs the services of a Compose file as the nodes of a cluster (docs/compose.md).

Each replica runs in the network namespace of a *pod* (harness/live/third_party/pod.py), which owns the replica's
addresses, names and packet filters.

| module | what |
|---|---|
| `environment` | the environment: which faults it has, and how it opens a cluster |
| `rewrite` | turns the user's project into a private one with pods |
| `images`, `copies` | the tags of built images, and the directories that volumes replace |
| `sharing` | finds a directory that the engine shares with this machine |
| `stack` | starts that project with Docker Compose |
| `cleanup` | removes it, even if the harness was killed |
| `service` | one replica of a service as a node |
| `cluster` | assembles and operates a cluster of such nodes |
| `dependents` | restarts services together with a dependency that is replaced |
| `two_versions`, `deployment` | make one project of two versions, and move its services from one to the other |
"""
