"""Runs one node per remote host: a machine reached over SSH, or a container on a remote Docker engine."""
