"""Real environments: nodes run as processes, in containers or on hosts, and the harness controls the network between
them.
"""
