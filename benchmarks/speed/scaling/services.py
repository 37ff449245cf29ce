"""Made-up services. Each chooses a request for every turn and handles it, correctly unless a violation is due."""

import heapq
from collections import defaultdict, deque
from collections.abc import Iterator
from typing import Any

from benchmarks.speed.scaling.clients import Response, Turn

type Responses = Iterator[Response]

WHOLE_READS = 10
"""How often a growing collection is read. If reads grew in number too, the input would grow by the square."""


def reads_all(turn: Turn) -> bool:
    return turn.final or (turn.number + 1) % max(turn.operations // WHOLE_READS, 2) == 0


def registers(turn: Turn, keys: int = 100, cas: float = 0.0) -> Responses:
    """Registers with unique values and skewed keys. A violation is a stale read."""
    values: dict[int, int] = {}
    acknowledged: dict[int, list[int]] = defaultdict(list)
    lag = 2 * turn.clients
    while True:
        key, new = turn.skewed(keys), turn.number + 1
        value, earlier = values.get(key), acknowledged[key]
        if turn.final or turn.chance(0.5):
            yield Response(
                "read", key, None, earlier[-lag] if len(earlier) > lag and turn.violates() else value
            )
            continue
        compares = bool(earlier) and turn.chance(cas)
        expected = earlier[-2] if compares and len(earlier) > 1 and turn.chance(0.3) else value
        if expected == value and turn.effective:
            values[key] = new
            if not turn.timed_out:
                earlier.append(new)
        if compares:
            yield Response(
                "cas", key, [expected, new], [expected, new], "ok" if expected == value else "fail"
            )
        else:
            yield Response("write", key, new, new)


def small_registers(turn: Turn, per_key: int | None = 200) -> Responses:
    """Jepsen's registers, with five values. A violation reads a sixth, which only a key's first write had."""
    values: dict[int, int] = {}
    first_writes: dict[int, int] = {}
    while True:
        key = turn.number // per_key if per_key else 0
        kind, old, new = turn.below(3), turn.below(5), turn.below(5)
        if key not in values and not turn.timed_out:
            values[key], first_writes[key] = 5, turn.number
            yield Response("write", key, 5, 5)
        elif kind == 0 or key not in values:
            stale = turn.number - first_writes.get(key, turn.number) > 100 and turn.violates()
            yield Response("read", key, None, 5 if stale else values.get(key))
        elif kind == 1:
            if turn.effective:
                values[key] = new
            yield Response("write", key, new, new)
        else:
            matches = values[key] == old
            if matches and turn.effective:
                values[key] = new
            yield Response("cas", key, [old, new], [old, new], "ok" if matches else "fail")


def strings(turn: Turn) -> Responses:
    """Porcupine's key-value store, with appends. A violation is a stale read."""
    versions: dict[str, list[str]] = defaultdict(lambda: [""])
    while True:
        key, text, kind = str(turn.below(10)), f"x {turn.client} {turn.number} y", turn.below(10)
        if kind < 5:
            stale = len(versions[key]) > 20 and turn.violates()
            yield Response("get", key, None, versions[key][-20 if stale else -1])
            continue
        if turn.effective:
            versions[key].append(text if kind == 5 else versions[key][-1] + text)
        yield Response("put" if kind == 5 else "append", key, text, text)


def deletable(turn: Turn) -> Responses:
    """A key-value store with deletes. A violation is a stale read."""
    values: dict[int, int | None] = {}
    acknowledged: dict[int, list[int]] = defaultdict(list)
    while True:
        key, kind = turn.skewed(100), turn.below(10)
        if kind < 5:
            stale = len(acknowledged[key]) > 20 and turn.violates()
            yield Response("get", key, None, acknowledged[key][-20] if stale else values.get(key))
            continue
        value = None if kind == 5 else turn.number + 1
        if turn.effective:
            values[key] = value
        if value and not turn.timed_out:
            acknowledged[key].append(value)
        yield Response("put" if value else "delete", key, value, value)


def container(turn: Turn, order: str = "fifo", timeouts_take: bool = True) -> Responses:
    """A queue, stack or priority queue with a backlog. A violation delivers an element again."""
    put, take = ("push", "pop") if order == "lifo" else ("enqueue", "dequeue")
    heap: list[tuple[int, int]] = []
    delivered: deque[int] = deque(maxlen=50)
    while True:
        if turn.final:
            drained = [element for _, element in sorted(heap)]
            heap.clear()
            yield Response("drain", None, None, drained)
        elif turn.chance(0.52):
            element = turn.below(1000) * 10**7 + turn.number if order == "priority" else turn.number
            if turn.effective:
                heapq.heappush(heap, (-element if order == "lifo" else element, element))
            yield Response(put, None, element, element)
        elif delivered and turn.violates():
            yield Response(take, None, None, delivered[0])
        elif heap and (turn.effective if timeouts_take else not turn.timed_out):
            _, element = heapq.heappop(heap)
            if not turn.timed_out:
                delivered.append(element)
            yield Response(take, None, None, element)
        else:
            yield Response(take)


def counter(turn: Turn, lowest: int = 1, highest: int = 5) -> Responses:
    """A counter. A violation loses more than the requests of unknown outcome can explain."""
    total = 0
    while True:
        if turn.final or turn.chance(0.3):
            yield Response("read", None, None, total)
            continue
        delta = lowest + turn.below(highest + 1 - lowest)
        total += delta * turn.effective
        if turn.violates():
            total -= 100 + turn.number // 5
        yield Response("add", None, delta, delta)


def collection(turn: Turn, add: str = "add", removes: float = 0.0) -> Responses:
    """A set or list that is sometimes read whole. A violation loses an element that was added long before."""
    elements: dict[int, None] = {}
    acknowledged: deque[int] = deque()
    while True:
        settled = len(acknowledged) > 2 * turn.clients
        if reads_all(turn):
            yield Response("read", None, None, list(elements))
        elif settled and turn.chance(removes):
            element = acknowledged.popleft()
            if turn.effective:
                del elements[element]
            yield Response("remove", None, element, element)
        else:
            if turn.effective:
                elements[turn.number] = None
            if settled and turn.violates():
                del elements[acknowledged.popleft()]
            if not turn.timed_out:
                acknowledged.append(turn.number)
            yield Response(add, None, turn.number, turn.number)


def locks(turn: Turn, keys: int = 5, fenced: bool = True) -> Responses:
    """Locks for which clients compete. A violation grants a lock that is held, with an old token."""
    holders: dict[int, int] = {}
    held: dict[int, tuple[int, int]] = {}
    while True:
        if turn.client in held:
            key, token = held[turn.client]
            if fenced and turn.chance(0.5) and not turn.timed_out:
                yield Response("use", key, {"token": token}, {"token": token})
                continue
            del held[turn.client], holders[key]
            yield Response("release", key)
            continue
        key = turn.skewed(keys + 1)
        if key in holders and turn.violates():
            yield Response("acquire", key, None, 1 if fenced else None)
        elif key in holders or turn.timed_out:
            yield Response("acquire", key, None, None, "fail")
        else:
            holders[key], held[turn.client] = turn.client, (key, turn.number + 1)
            yield Response("acquire", key, None, turn.number + 1 if fenced else None)


def leases(turn: Turn) -> Responses:
    """Leases that their owners renew and release in time. A violation grants one that is held."""
    holders: set[int] = set()
    held: dict[int, tuple[int, dict[str, Any]]] = {}
    while True:
        if turn.client in held:
            key, lease = held[turn.client]
            f = "renew" if turn.chance(0.6) else "release"
            if f == "release":
                del held[turn.client]
                holders.remove(key)
            yield Response(f, key, lease, lease)
            continue
        key, owner = turn.skewed(6), f"p{turn.client}"
        asked = {"owner": owner, "ttl_ms": 1000}
        if key in holders:
            yield Response("grant", key, asked, {"lease": turn.number}, "ok" if turn.violates() else "fail")
        else:
            holders.add(key)
            held[turn.client] = key, {"owner": owner, "lease": turn.number}
            yield Response("grant", key, asked, {"lease": turn.number})


def tasks(turn: Turn) -> Responses:
    """A board whose tasks depend on earlier ones. A violation hands out a finished task."""
    ready: deque[str] = deque()
    finished: deque[str] = deque(maxlen=50)
    claims: dict[int, dict[str, Any]] = {}
    while True:
        asked: dict[str, Any] = {"holder": f"w{turn.client}", "lease_ms": 500}
        if claim := claims.pop(turn.client, None):
            finished.append(claim["name"])
            result = {"token": claim["token"], "result": turn.number}
            yield Response("done", claim["name"], result, result)
        elif not ready or turn.chance(0.5):
            ready.append(f"t{turn.number}")
            created = {"tasks": [{"name": ready[-1], "after": [finished[0]] if finished else []}]}
            yield Response("create", None, created, created)
        elif finished and turn.violates():
            yield Response("claim", None, asked, {"name": finished[0], "token": turn.number})
        else:
            claims[turn.client] = {"name": ready.popleft(), "token": turn.number}
            yield Response("claim", None, asked, claims[turn.client])


def transactions(turn: Turn, write: str = "append", writes_per_key: int = 32) -> Responses:
    """Elle's transactions on ten skewed keys, which retire when full. A violation reads an old version."""
    active, next_key = list(range(10)), 10
    lists: dict[int, list[int]] = defaultdict(list)
    attempts: dict[int, int] = defaultdict(int)
    while True:
        asked: list[list[Any]] = []
        answer: list[list[Any]] = []
        aborted = not turn.timed_out and turn.chance(0.05)
        for place in {turn.skewed(11) for _ in range(1 + turn.below(4))}:
            key = active[place]
            if turn.chance(0.5):
                seen = lists[key]
                if len(seen) > 15 and not aborted and turn.violates():
                    seen = seen[:-15]
                asked.append(["r", key, None])
                answer.append(["r", key, (seen[:] if write == "append" else seen[-1]) if seen else None])
                continue
            attempts[key] += 1
            if turn.effective and not aborted:
                lists[key].append(attempts[key])
            asked.append([write, key, attempts[key]])
            answer.append(asked[-1])
            if attempts[key] == writes_per_key:
                active[place], next_key = next_key, next_key + 1
        yield Response("txn", None, asked, asked if aborted else answer, "fail" if aborted else "ok")


def bank(turn: Turn) -> Responses:
    """Eight accounts that start with 10. A violation reads half of a transfer."""
    balances = dict.fromkeys("01234567", 10)
    while True:
        if turn.final or turn.chance(0.5):
            yield Response("read", None, None, {**balances, "0": balances["0"] + turn.violates()})
            continue
        source, amount = turn.below(8), 1 + turn.below(5)
        target = (source + 1 + turn.below(7)) % 8
        covered = balances[str(source)] >= amount
        if covered and turn.effective:
            balances[str(source)] -= amount
            balances[str(target)] += amount
        transfer = {"from": source, "to": target, "amount": amount}
        yield Response("transfer", None, transfer, transfer, "ok" if covered else "fail")


def key_groups(turn: Turn) -> Responses:
    """Groups of three keys that are each written once. A violation is two reads that each see another write."""
    group, written = 0, 0
    while True:
        keys = range(3 * group, 3 * group + 3)
        asked = [["r", key, None] for key in keys]
        if written == 3 and turn.violates():
            for seen in keys[:2]:
                yield Response("txn", None, asked, [["r", key, 1 if key == seen else None] for key in keys])
        elif turn.chance(0.5):
            yield Response("txn", None, asked, [["r", key, 1 if key % 3 < written else None] for key in keys])
        elif written < 3:
            write = [["w", keys[written], 1]]
            written += 1
            yield Response("txn", None, write, write)
        else:
            group, written = group + 1, 0


def inserts(turn: Turn) -> Responses:
    """Pairs of inserts of which only the first may succeed."""
    while True:
        key, second = divmod(turn.number, 2)
        ids = [None, turn.number] if second else [turn.number, None]
        yield Response("insert", key, ids, ids, "fail" if second and not turn.violates() else "ok")


def causal_registers(turn: Turn) -> Responses:
    """Jepsen's five operations on each key, by one client. A violation misses the last write."""
    steps = [("read-init", 0), ("write", 1), ("read", 1), ("write", 2), ("read", 2)]
    while True:
        round_number, step = divmod(turn.number // turn.clients, len(steps))
        f, value = steps[step]
        answer = value - (f == "read" and turn.violates())
        yield Response(f, round_number * turn.clients + turn.client, value if f == "write" else None, answer)


def logs(turn: Turn) -> Responses:
    """Kafka's logs, which every client consumes. A violation is a poll that skips a message."""
    messages: dict[str, list[list[int]]] = {f"k{key}": [] for key in range(4)}
    positions: dict[tuple[int, str], int] = defaultdict(int)
    while True:
        if not turn.final and turn.chance(0.5):
            key = f"k{turn.skewed(5)}"
            message = [len(messages[key]), turn.number]
            if turn.effective:
                messages[key].append(message)
            yield Response("send", None, [["send", key, turn.number]], [["send", key, message]])
            continue
        polled = {}
        for key, log in messages.items():
            if unread := log[positions[turn.client, key] :]:
                polled[key] = [unread[0], *unread[2:]] if len(unread) > 2 and turn.violates() else unread
                positions[turn.client, key] = len(log)
        yield Response("poll", None, [["poll"]], [["poll", polled]])


def timestamps(turn: Turn) -> Responses:
    while True:
        yield Response("read", None, None, turn.number - 1000 * turn.violates())


def ids(turn: Turn) -> Responses:
    last = None
    while True:
        answer = last if last and turn.violates() else f"{turn.random.getrandbits(128):032x}"
        last = last if turn.timed_out else answer
        yield Response("generate", None, None, answer)


def echoes(turn: Turn) -> Responses:
    while True:
        text = f"Please echo {turn.number}"
        yield Response("echo", None, text, "" if turn.violates() else text)
