"""Nodes over TCP: links to peers, a port for clients, a port for metrics and health.

Links are one-way: after the handshake, only the node that opened a connection sends on it. So a proxy, a firewall
rule or a counter on one connection affects exactly one direction.

If the membership can change, a node stops dialing an unreachable peer once it has had nothing to send to that peer
for a minute.
"""
