"""Measures one version of a protocol in simulation: time, messages, computation, memory and disk space."""
