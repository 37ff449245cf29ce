"""Compare-and-sets succeed although many clients queue up for one key."""

from collections import deque

from msgspec.structs import replace

from harness.planning.random_streams import Streams
from workloads import register
from workloads.crowded_keys import anticipating
from workloads.generators import Context


def share_of_successes(gen):
    """Serve 33 clients in the order of their requests."""
    threads = tuple(range(33))
    stream = Streams(1).stream("generator")
    queue = deque()
    value = None
    outcomes = []
    for turn in range(1500):
        context = Context(turn, threads, (turn % 33,), {thread: thread for thread in threads}, stream, 0)
        if len(queue) == 33:
            op = queue.popleft()
            is_ok = op.f != "cas" or op.value[0] == value
            if op.f == "cas":
                outcomes.append(is_ok)
            if is_ok and op.f != "read":
                value = op.value[1] if op.f == "cas" else op.value
            gen = gen.update(context, replace(op, type="ok" if is_ok else "fail", value=op.value or value))
        op, gen = gen.op(context)
        gen = gen.update(context, op)
        queue.append(op)
    return sum(outcomes) / len(outcomes)


def test_some_succeed_and_some_collide():
    plain = register.generator({"keys": 1})
    assert share_of_successes(plain) < 0.05
    assert 0.3 < share_of_successes(anticipating(plain)) < 0.9
