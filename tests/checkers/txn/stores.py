"""Histories of a simulated store with snapshot isolation, which can be made to skip its conflict checks."""

from __future__ import annotations

from itertools import count
from random import Random  # noqa: TID251 - seeded, and it decides only which histories are tried

from checkers.history import Op


def snapshot_store(seed, txns, *, clients=10, keys=8, lag=0, careless=0.0, write="w"):
    """Snapshots are up to ``lag`` commits old. The share ``careless`` of conflicts of blind writes is ignored."""
    random = Random(seed)
    values = count(1)
    states = [{}]
    ops = []

    def record(client, kind, steps):
        ops.append(Op(len(ops), len(ops) * 1000, client, kind, "txn", value=steps))

    def transaction(client):
        functions = random.choices(["r", write], k=random.randint(1, 4))
        steps = [[f, random.randrange(keys), None if f == "r" else next(values)] for f in functions]
        record(client, "invoke", steps)
        snapshot = random.choice(states[-1 - lag :])
        yield True
        done, written = _execute(steps, snapshot, [] if write == "append" else None)
        conflicts = {key for key in written if snapshot.get(key) != states[-1].get(key)}
        is_blind = not any(f == "r" and key in conflicts for f, key, _ in steps)
        commits = not conflicts or (is_blind and random.random() < careless)
        if commits:
            states.append(states[-1] | written)
        yield True
        record(client, "ok" if commits else "fail", done if commits else steps)

    running = {}
    while txns or running:
        client = random.randrange(clients)
        if client not in running and txns:
            txns -= 1
            running[client] = transaction(client)
        if client in running and not next(running[client], False):
            del running[client]
    return ops


def _execute(steps, snapshot, empty):
    """Return the steps with the results of their reads, and the new value of each key that they wrote."""
    done, written = [], {}
    for f, key, value in steps:
        held = written.get(key, snapshot.get(key, empty))
        if f != "r":
            written[key] = [*held, value] if f == "append" else value
        done.append([f, key, held if f == "r" else value])
    return done, written
