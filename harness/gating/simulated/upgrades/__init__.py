"""Answers "Can it be deployed?" for a protocol, from its formats and with upgrades and rollbacks."""
