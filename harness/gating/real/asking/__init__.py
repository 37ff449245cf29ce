"""The gate's questions about a real system, and the first runs that precede them."""
