"""Remote execution and file transfer: one interface with local, container and SSH implementations."""
