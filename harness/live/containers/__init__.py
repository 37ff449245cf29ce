"""Runs nodes in Docker containers.

| module | what |
|---|---|
| `environment` | the containers of one run, with their packet filters and proxies |
| `network` | a run's private network, and the creation of containers in it |
| `gateway` | whether and where containers can connect to this machine |
| `node` | the slot and ports of a protocol's node |
| `container` | the runner of any node in a container |
| `hosts` | containers of an engine on another machine, treated as hosts |
| `engine` | the container engine: labels, networks, cleanup |
| `context`, `forward` | which engine to use; a tunnel to one behind `ssh://` |
| `base`, `debian` | the image that all others start from; installing packages in it |
| `image` | the image of our nodes |
"""
