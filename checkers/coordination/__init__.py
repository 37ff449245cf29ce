"""Checkers of coordination services: locks, leases, watches.

| module | what |
|---|---|
| locks | one holder at a time, fencing tokens |
| leases | one holder at a time, and no use after expiry |
| tasks | each task done once, by its holder, after its dependencies |
| watch | each change once and in order |
"""
