"""How the errors of our own clients begin. Histories store them as text, so they must not change.

Only ``checkers.errors.classify`` recognizes them. Nodes write some, and must not load the checkers.
"""

REJECTED_FIRST, REJECTED_LAST = "rejected at first", "no response in time, then rejected"
"""for a timeout, if the first or the last node that was asked rejected the request"""
OPEN_FAILED, CONNECT_FAILED = "cannot open", "cannot connect"
CANNOT_OPEN = f"{OPEN_FAILED} a client: "
"""for a request that was not sent, because a client's ``open`` failed"""
