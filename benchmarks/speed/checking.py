"""Times `splitbrain check` of files in two installations, side by side.

    python -m benchmarks.speed.checking OLD/.venv/bin NEW/.venv/bin

Ten clients use a correct store, and each operation takes effect at some moment between its call and its return. The
figures are CPU seconds of the whole command, the least of several runs. The exit code is 1 if the second installation
gives a wrong verdict.
"""

import csv
import json
import os
import subprocess
import sys
from argparse import ArgumentParser, RawDescriptionHelpFormatter
from collections import defaultdict
from collections.abc import Callable, Iterator
from itertools import count
from pathlib import Path
from random import Random  # noqa: TID251 (seeded)
from tempfile import TemporaryDirectory
from typing import Any, NamedTuple

type Record = dict[str, Any]
type Request = tuple[str, Any, Any, Callable[[], Any]]
"""function, key, argument, and what applies the operation and returns its result"""
type Store = Callable[[Random], Callable[[int], Request]]
"""makes a function that chooses a client's next request"""

CLIENTS = 10
FAILED = object()
VERDICTS = {0: "valid", 1: "invalid", 2: "unknown"}


def register(random: Random) -> Callable[[int], Request]:
    state: list[int | None] = [None]

    def swap(expected: int | None, new: int, answer: Any) -> Any:
        if expected is not None and expected != state[0]:
            return FAILED
        state[0] = new
        return answer

    def request(_client: int) -> Request:
        old, new, choice = random.randrange(5), random.randrange(5), random.random()
        if choice < 0.5:
            return "read", None, None, lambda: state[0]
        if choice < 0.8:
            return "write", None, new, lambda: swap(None, new, new)
        return "cas", None, [old, new], lambda: swap(old, new, [old, new])

    return request


def lists(random: Random) -> Callable[[int], Request]:
    state: dict[int, list[int]] = defaultdict(list)
    numbers = count()

    def step(f: str, key: int, value: Any) -> list[Any]:
        if f == "append":
            state[key].append(value)
        return [f, key, value if f == "append" else [*state[key]]]

    def request(_client: int) -> Request:
        steps = []
        for _ in range(random.randint(1, 4)):
            number = next(numbers)
            key = number // 50 + random.randrange(5)
            steps.append(["append", key, number] if random.random() < 0.5 else ["r", key, None])
        return "txn", None, steps, lambda: [step(*one) for one in steps]

    return request


def logs(random: Random) -> Callable[[int], Request]:
    """Every client consumes all five logs."""
    state: dict[str, list[list[int]]] = {str(key): [] for key in range(5)}
    positions: dict[tuple[int, str], int] = defaultdict(int)
    numbers = count()

    def send(key: str, value: int) -> Any:
        state[key].append([len(state[key]), value])
        return [["send", key, state[key][-1]]]

    def poll(client: int) -> Any:
        found = {key: log[positions[client, key] :] for key, log in state.items()}
        positions.update({(client, key): len(log) for key, log in state.items()})
        return [["poll", {key: rows for key, rows in found.items() if rows}]]

    def request(client: int) -> Request:
        if random.random() < 0.5:
            return "poll", None, [["poll"]], lambda: poll(client)
        key, value = random.choice([*state]), next(numbers)
        return "send", None, [["send", key, value]], lambda: send(key, value)

    return request


def history(store: Store, operations: int, timeouts: float = 0) -> list[Record]:
    random = Random(1)
    request = store(random)
    processes = list(range(CLIENTS))
    records: list[Record] = []

    def record(client: int, kind: str, f: str, key: Any, value: Any) -> None:
        when = {"index": len(records), "time": 1000 * len(records)}
        records.append(
            when | {"process": processes[client], "type": kind, "f": f, "key": key, "value": value}
        )

    def session(client: int) -> Iterator[bool]:
        for _ in range(operations // CLIENTS):
            f, key, value, apply = request(client)
            record(client, "invoke", f, key, value)
            yield True
            is_lost = random.random() < timeouts
            result = FAILED if is_lost and random.random() < 0.5 else apply()
            yield True
            kind = "info" if is_lost else "fail" if result is FAILED else "ok"
            record(client, kind, f, key, result if kind == "ok" else value)
            processes[client] += CLIENTS * is_lost
            yield True

    sessions = [session(client) for client in range(CLIENTS)]
    while sessions:
        if not next(chosen := random.choice(sessions), False):
            sessions.remove(chosen)
    return records


def unwritten(operations: int) -> list[Record]:
    records = history(register, operations // 20, timeouts=0.05)
    [record for record in records if (record["type"], record["f"]) == ("ok", "read")][-5]["value"] = 99
    return records


def wide(operations: int) -> list[Record]:
    records = history(register, operations // 500)
    return [
        record | {f"metric_{n}": (7 * n + record["index"]) % 1000 for n in range(200)} for record in records
    ]


class Case(NamedTuple):
    make: Callable[[int], list[Record]]
    arguments: tuple[str, ...]
    suffixes: tuple[str, ...]
    verdict: str = "valid"


REGISTER = ("--model", "cas-register")
CASES = {
    "register": Case(lambda n: history(register, n), REGISTER, ("jsonl", "csv")),
    "list-append": Case(lambda n: history(lists, n), ("--workload", "list-append"), ("jsonl", "csv")),
    "kafka": Case(lambda n: history(logs, n), ("--workload", "kafka"), ("jsonl",)),
    "unwritten value": Case(unwritten, REGISTER, ("jsonl",), "invalid"),
    "200 unread columns": Case(wide, REGISTER, ("csv",)),
}


def write(records: list[Record], path: Path) -> None:
    with path.open("w", newline="") as file:
        if path.suffix == ".jsonl":
            file.writelines(f"{json.dumps(record)}\n" for record in records)
        else:
            table = csv.DictWriter(file, records[0])
            table.writeheader()
            table.writerows(
                record | {"value": json.dumps(record["value"])} if record["value"] is not None else record
                for record in records
            )


def measured(directory: Path, arguments: list[str], repeat: int) -> tuple[float, str]:
    """Return the CPU seconds and the verdict. A command that takes over ten seconds runs once."""
    least = float("inf")
    for _ in range(repeat):
        process = subprocess.Popen([directory / "splitbrain", "check", *arguments], stdout=subprocess.DEVNULL)
        _, status, usage = os.wait4(process.pid, 0)
        least = min(least, usage.ru_utime + usage.ru_stime)
        if least > 10:
            break
    return least, VERDICTS.get(os.waitstatus_to_exitcode(status), "error")


def main() -> int:
    parser = ArgumentParser(description=__doc__, formatter_class=RawDescriptionHelpFormatter)
    parser.add_argument("old", type=Path, help="the bin directory of an installation")
    parser.add_argument("new", type=Path, help="that of the installation to compare with it")
    parser.add_argument("--operations", type=int, default=100_000)
    parser.add_argument("--repeat", type=int, default=3)
    parser.add_argument("--only", action="append", choices=CASES)
    options = parser.parse_args()
    print("| History | Operations | Format | Old | New | New / old | Old / JSON Lines | New / JSON Lines |")
    print("|---" * 8 + "|")
    is_wrong = False
    with TemporaryDirectory() as scratch:
        for name in options.only or CASES:
            case, seconds = CASES[name], {}
            records = case.make(options.operations)
            for suffix in case.suffixes:
                write(records, path := Path(scratch, f"history.{suffix}"))
                arguments = [str(path), *case.arguments]
                both = [measured(one, arguments, options.repeat) for one in (options.old, options.new)]
                is_wrong |= both[1][1] != case.verdict
                old, new = seconds[suffix] = [time for time, _ in both]
                ratios = ["", ""]
                if suffix != "jsonl" and "jsonl" in seconds:
                    ratios = [
                        f"{time / base:.1f}" for time, base in zip((old, new), seconds["jsonl"], strict=True)
                    ]
                times = [f"{time:.2f} s, {verdict}" for time, verdict in both]
                cells = [name, f"{len(records) // 2:,}", suffix, *times, f"{new / old:.2f}", *ratios]
                print(f"| {' | '.join(cells)} |", flush=True)
    return int(is_wrong)


if __name__ == "__main__":
    sys.exit(main())
