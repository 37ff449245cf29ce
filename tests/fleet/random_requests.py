"""Random requests to a board."""

from __future__ import annotations

NAMES = "abcdef"


def random_request(draws, tokens, *, first_version=False):
    """Return a request that changes a board of a few tasks. ``tokens``: the last one of each name."""
    name, some = draws.choice(NAMES), draws.sample(NAMES, draws.randrange(3))
    held, lease = {"name": name, "token": tokens.get(name, 0)}, {"lease_ms": draws.choice((20, 200))}
    limits = {
        field: draws.choice((0, 0, 1, 30)) for field in ("timeout_ms", "backoff_ms", "max_deaths", "priority")
    }
    first = [
        {
            "type": "put",
            "key": name,
            "value": draws.choice((None, 1)),
            "if_revision": draws.choice((None, 0)),
        },
        {"type": "add", "name": name, "what": draws.choice(("", "x")), "after": some},
        {"type": "claim", "holder": "w", **lease},
        {"type": "claim", "holder": "w", "name": name, **lease},
        {"type": "renew", **held, **lease},
        {"type": "release", **held},
        {"type": "done", **held, "result": 1},
        {"type": "fail", **held, "again": draws.random() < 0.7},
    ]
    second = [
        {"type": "lock", "holder": "w", "name": name, **lease},
        {
            "type": "create",
            "tasks": [{"name": n, "after": draws.sample(NAMES, 1) * (n > "c"), **limits} for n in some],
        },
        {"type": "edit", "name": name, "after": some, **limits},
        {"type": "edit", "name": name, "not_after": some[:1], "retry": not some},
        {"type": "postpone", **held, "tasks": [{"name": other} for other in some]},
        {"type": "cancel", "name": name, "dependents": not some},
        {"type": "purge", "names": some, "limit": 2},
    ]
    return draws.choice(first if first_version else first * 2 + second)
