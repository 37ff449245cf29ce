"""The programs that run inside the guest."""
