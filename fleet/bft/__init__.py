"""The board on Tendermint, for machines that are not trusted (docs/fleet-bft.md)."""
