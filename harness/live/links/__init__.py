"""The network links between real nodes: message transport, partitions, delays and corruption."""
