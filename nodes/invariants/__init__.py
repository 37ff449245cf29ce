"""The invariants of the key-value store, which Raft and Tendermint share."""
