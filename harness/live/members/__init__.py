"""Control of a single real node in any environment: starting, stopping, messaging and fault injection."""
