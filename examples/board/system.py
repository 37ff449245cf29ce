"""The board for agents as a whole: nodes, `fleet work` processes and an MCP agent (docs/fleet.md).

The checks compare what the commands did (programs.py) with the changes that the board made.
"""

import json
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from splitbrain import Group, Violation
from splitbrain.fleet import Fleet, Refused, Unknown

PEER_PORT, CLIENT_PORT = 7400, 7401
TIMEOUTS = {"election_ms_min": 400, "election_ms_max": 800, "heartbeat_ms": 100}  # for a busy machine
KEY = "not a secret"
PROGRAMS = str(Path(__file__).with_name("programs.py"))
LATE_S = 1.0
"""How long a command may go on after its lease. The workers promise 0 s; this allows for a busy machine."""
TICK_S = 0.1

Event = dict[str, Any]

port = CLIENT_PORT
settings = {
    "strategy": "`raft` (the default) or `hybrid`",
    "delays": "true if the faults can delay a worker's claim until after its death",
}


# --- the system -------------------------------------------------------------------------------------------------


def node(place: Any) -> list[str]:
    peers = ",".join(f"{name}={place.addresses[name]}:{PEER_PORT}" for name in place.groups["node"])
    system = "hybrid" if place.config.get("strategy") == "hybrid" else "fleet"
    return [
        *(sys.executable, "-P", "-m", "nodes", system, "--tcp", "--node", place.name),
        *("--members", ",".join(place.groups["node"]), "--config", json.dumps(TIMEOUTS)),
        *("--peers", peers, "--bind", place.address, "--client-port", str(CLIENT_PORT)),
        *("--key-file", key_file(place.folder), "--data", str(place.folder)),
    ]


def program(place: Any) -> list[str]:
    """Run the program that has the group's name. Each prefers another node."""
    nodes = [f"{place.addresses[name]}:{CLIENT_PORT}" for name in place.groups["node"]]
    first = list(place.addresses).index(place.name) % len(nodes)
    variables = (
        f"SPLITBRAIN_FLEET={','.join(nodes[first:] + nodes[:first])}",
        f"SPLITBRAIN_KEY_FILE={key_file(place.folder)}",
        f"SPLITBRAIN_AGENT={place.name}.{place.starts}",
        f"DELAYS={place.config.get('delays') or ''}",
    )
    return ["env", *variables, sys.executable, PROGRAMS, place.group]


def key_file(directory: Path) -> str:
    directory.mkdir(parents=True, exist_ok=True)
    (directory / "key").write_text(KEY)
    return str(directory / "key")


__splitbrain__ = {
    "groups": [
        Group("node", 4, may_fail=1, command=node, ports=[CLIENT_PORT]),
        Group("worker", 3, serves=False, may_fail=3, command=program, ports=[]),
        Group("agent", serves=False, may_fail=1, command=program, ports=[]),
        Group("observer", serves=False, may_fail=1, command=program, ports=[]),
    ],
    "restart_s": 1,  # a worker exits if it finds no board at its start
}


def connect(stack: Any) -> Fleet:
    addresses = [stack["node"].address(CLIENT_PORT), *(n.address(CLIENT_PORT) for n in stack["node"].nodes)]
    with tempfile.TemporaryDirectory() as directory:
        return Fleet(",".join(addresses), key_file(Path(directory)), patience_s=3)


# --- drivers ----------------------------------------------------------------------------------------------------


def add_task(stack: Any, n: int) -> float:
    """Add a task, and return a time before that. Every fifth is long, if it is claimed soon."""
    began = time.time()
    with connect(stack) as fleet:
        long_before_token = fleet.request("tasks", limit=1)["revision"] + 4 if n % 5 == 0 else 0
        fleet.add(f"t{n}", str(long_before_token))
    return began


def append(stack: Any, n: int) -> bool:
    """Add to the list that the agent updates too. Return whether that has surely worked."""
    with connect(stack) as fleet, suppress(Refused, Unknown):
        note = fleet.get("list", consistent=True)
        fleet.put("list", [*(note.value or ()), n], if_revision=note.revision, consistent=True)
        return True
    return False


# --- checks -----------------------------------------------------------------------------------------------------


def events(stack: Any, *groups: str) -> list[Event]:
    script = 'cat "$SPLITBRAIN_DATA/events.jsonl" || true'
    outputs = (each.exec("sh", "-c", script) for group in groups for each in stack[group].nodes)
    return [json.loads(line) for output in outputs for line in output.split("\n")[:-1]]


def task_changes(stack: Any) -> list[Event]:
    return [change for change in events(stack, "observer") if change["kind"] == "task"]


def none_starts_after_it_is_done(stack: Any, _: Sequence[Any]) -> None:
    done = {change["name"]: change["time"] for change in task_changes(stack) if change["state"] == "done"}
    for start in events(stack, "worker", "agent"):
        if start["event"] == "start" and start["task"] in done:
            late_s = start["time"] - done[start["task"]]
            if late_s >= 0:
                raise Violation(f"{start['task']} was started {late_s:.1f} s after it was done")


def none_outlives_its_lease(stack: Any, _: Sequence[Any]) -> None:
    tokens: dict[str, int] = {}
    ended: dict[int, float] = {}
    for change in task_changes(stack):
        if change["state"] == "claimed":
            tokens[change["name"]] = change["revision"]
        elif change["name"] in tokens:
            ended[tokens.pop(change["name"])] = change["time"]
    ticks = (event for event in events(stack, "worker") if event["event"] == "tick")
    late = Counter(tick["task"] for tick in ticks if tick["time"] > ended.get(tick["token"], tick["time"]))
    for task, count in late.items():
        assert count * TICK_S <= LATE_S, f"{task} ran for {count * TICK_S:.1f} s after its lease had ended"


def no_dead_worker_gets_a_task(stack: Any, calls: Sequence[Any]) -> None:
    """Only a claim that was under way may get one, and the board must know that no work was begun."""
    added = {f"t{call.n}": call.result for call in calls if call.driver == "add_task" and call.ok}
    changes = task_changes(stack)
    alive = {event["holder"]: event for event in events(stack, "worker") if event["event"] == "alive"}
    for at, change in enumerate(changes):
        name, holder = change["name"], change.get("holder")
        if holder in alive and name in added and (dead_s := added[name] - alive[holder]["time"]) >= LATE_S:
            got = f"{holder} got {name}, which was added {dead_s:.1f} s after it died"
            assert alive[holder]["delays"], got
            end = next((later for later in changes[at + 1 :] if later["name"] == name), {})
            assert end.get("unconfirmed"), f"{got}, and that counted as a death"


def nothing_is_lost(stack: Any, calls: Sequence[Any]) -> None:
    """Each task is done once, with the result of a try that ran to its end, and the list has every item."""
    with connect(stack) as fleet:
        tasks = {task["name"]: task for task in fleet.tasks().tasks}
        seen = events(stack, "worker", "agent")
        listed = Counter(fleet.get("list", consistent=True).value or ())
    missing = {f"t{call.n}" for call in calls if call.driver == "add_task" and call.ok} - tasks.keys()
    assert not missing, f"the board lost {sorted(missing)}"
    results = {(event["task"], str(event["token"])) for event in seen if event["event"] == "end"}
    done = Counter(change["name"] for change in task_changes(stack) if change["state"] == "done")
    for name, task in tasks.items():
        assert task["state"] == "done", f"{name} is {task['state']}"
        if done[name] > 1:
            raise Violation(f"the observer saw {name} done {done[name]} times")
        assert done[name], f"the observer has not seen {name} done"
        assert (name, task["result"]) in results, f"no command of {name} returned {task['result']!r}"
    items = [call.n for call in calls if call.driver == "append" and call.result]
    for item in items + [event["item"] for event in seen if event["event"] == "listed"]:
        assert listed[item], f"the list lost {item}"
    assert listed, "nobody could update the list"


drivers = [add_task, add_task, append]
eventually = [
    none_starts_after_it_is_done,
    none_outlives_its_lease,
    no_dead_worker_gets_a_task,
    nothing_is_lost,
]
