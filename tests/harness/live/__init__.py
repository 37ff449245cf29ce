"""Real clusters: processes, containers, hosts over SSH and other people's systems, under every fault."""
