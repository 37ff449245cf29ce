"""The gossip protocol: membership, data that converge, and what members store."""
