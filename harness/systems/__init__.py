"""Adapters for third-party systems: how to start a node of each, and how to send it requests.

An adapter is a file of a page or two. It knows nothing of faults, histories or verdicts.

| file | what |
|---|---|
| port.py | what an adapter is: ``Adapter``, ``Client``, ``Place`` |
| connections.py | a connection pool |
| http.py, resp.py, jute.py, json_lines.py | protocols: JSON over HTTP, Redis's, ZooKeeper's, and JSON lines |
| http_client.py | a blocking HTTP client for client files |
| launching.py | writes a node's configuration file, and starts several programs as one node |
| etcd.py, nats.py, pysyncobj.py, redis.py, zookeeper.py | one system each |
| user_file.py | builds an adapter from a user's short Python file |
| maintenance.py | runs the maintenance operations of such a file |
| mcp.py | builds an adapter for an MCP server over stdio |
| mcp_host.py | a standalone script that starts an MCP server for each client |
| pysyncobj_node.py | a standalone server built on the PySyncObj library |
"""
