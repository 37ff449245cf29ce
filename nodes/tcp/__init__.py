"""Nodes over TCP: links to peers, a port for clients, a port for metrics and health.

| module | what |
|---|---|
| `frames` | splits a stream of bytes into frames |
| `seal` | authenticates a link: handshake, keyed tags, replays; no sockets |
| `outgoing`, `incoming` | one directed link to a peer, one from it |
| `clients` | the port for clients: lines of JSON |
| `guarded` | the same for clients that must prove the cluster's key |
| `status` | `/metrics` and `/healthz` over HTTP |
| `metrics` | the node's counters, and their form for Prometheus |
| `log` | the node's log on standard error |
| `settings` | the address book and all else that flags and the environment set |
| `node` | connects all of these to a protocol state machine |
| `ask` | a command that sends one request to a cluster |

A link is directed: what n0 sends to n1 travels on the connection that n0 dialled, and nothing but the handshake comes
back on it. So a proxy, a firewall rule or a counter on one connection affects exactly one direction.
"""
