"""A history of a register with many concurrent clients."""

from __future__ import annotations


def busy(random, size, processes, values, crash, lies):
    """Return the history of a register with so many processes. Operations take effect at any time within them."""
    steps, state, pending, begun, position, idle = [], None, [], 0, 0, processes
    while begun < size or pending:
        if idle and begun < size and (not pending or random.random() < 0.5):
            f = random.choice(["read", "write", "cas"])
            value = random.randrange(values)
            old = random.choice([None, *range(values)])
            pending.append([f, {"read": None, "write": value, "cas": (old, value)}[f], None, position, None])
            position, begun, idle = position + 1, begun + 1, idle - 1
            continue
        at = random.randrange(len(pending))
        step = pending[at]
        f, invoked, _, _, done = step
        if done is None and random.random() >= crash:
            step[4] = True
            if f == "read":
                step[2] = state if random.random() >= lies else random.randrange(values)
            elif f == "write":
                state = invoked
            else:
                step[1] = (state, invoked[1])
                state = invoked[1]
            continue
        del pending[at]
        idle += 1
        if done is None or random.random() < crash:
            steps.append((*step[:4], None))
        else:
            steps.append((*step[:4], position))
            position += 1
    return steps
