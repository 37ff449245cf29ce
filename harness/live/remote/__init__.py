"""Remote execution and file transfer: one interface with local, container and SSH implementations.

| module | what |
|---|---|
| port | ``Remote``, the interface that faults and environments use, and its errors |
| shell | one POSIX shell kept open, so that a command costs no connection of its own |
| local | this machine, or namespaces of its processes |
| container | a container, through the engine's API; through its namespaces where the engine is on this machine |
| ssh | a host, over SSH: keys, known hosts, jump host, sudo |
| hosts_file | the file in which a user lists hosts |
| known_hosts | looks up a machine's keys in a `known_hosts` file |
| packages | collects what a machine needs to run nodes |
"""
