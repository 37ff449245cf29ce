"""The network links between real nodes: message transport, partitions, delays and corruption.

| module | what |
|---|---|
| `wires` | the state of directed links: cuts, rules, counts |
| `recorded_network` | keeps the messages of a `--bin` run for its report |
| `stdio_network` | carries messages of members that speak over stdio |
| `tcp_proxies` | carries frames between members that have TCP links |
| `namespace_proxy` | the same proxies, with sockets inside the members' network namespaces |
| `packets` | carries packets between the nodes of third-party systems |
| `message_replies` | drops replies among the JSON messages that the harness carries |
| `lost_replies` | drops replies among those packets, and resets their connections |
| `client_proxies` | carries the connections of clients, and drops replies to them |
| `linkfaults` | chooses the mechanism for each kind of link fault: packet filter, netem or proxies |
| `subnets` | finds a network that this machine does not use yet |
"""
