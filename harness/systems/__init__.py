"""Adapters for third-party systems: how to start a node of each, and how to send it requests.

An adapter is a file of a page or two. It knows nothing of faults, histories or verdicts.
"""
