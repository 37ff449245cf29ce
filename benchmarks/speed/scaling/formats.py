"""Writes operations in each format that `check` reads, as the programs that own these formats do."""

import gzip
from collections import defaultdict
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

from msgspec.json import Encoder, encode

from benchmarks.speed.scaling.clients import TIMEOUT_NS, Operation

type Operations = list[Operation]


def events(operations: Operations) -> Iterator[tuple[int, int, str, Any, Operation]]:
    """Yield the index, time, type, value and operation of each invocation and completion."""
    timed = [(op.call, "invoke", op.asked, op) for op in operations]
    timed += [(op.end, op.type, op.answer, op) for op in operations]
    timed.sort(key=lambda event: event[0])
    return ((index, *event) for index, event in enumerate(timed))


def write_lines(path: Path, lines: Iterable[str]) -> None:
    path.write_text("\n".join(lines) + "\n")


def write_json_lines(path: Path, records: Iterable[Any]) -> None:
    path.write_bytes(Encoder().encode_lines(records))


def jsonl(path: Path, operations: Operations) -> None:
    """Write Splitbrain's own format. A long pause begins the final phase."""
    records: list[dict[str, Any]] = []
    for _, time, kind, value, op in events(operations):
        if records and time - records[-1]["time"] > 5 * TIMEOUT_NS:
            phase = {"process": "nemesis", "type": "info", "f": "phase", "value": {"name": "final"}}
            records.append({"index": len(records), "time": time, **phase})
        records.append(
            {
                "index": len(records),
                "time": time,
                "process": op.process,
                "type": kind,
                "f": op.f,
                "key": op.key,
                "value": value,
                "node": op.node,
            }
        )
    write_json_lines(path, records)


def gzipped(path: Path, operations: Operations) -> None:
    jsonl(path, operations)
    path.write_bytes(gzip.compress(path.read_bytes(), 1))


def damaged(path: Path, operations: Operations) -> None:
    """Write JSON Lines in which a late line is cut short."""
    jsonl(path, operations)
    lines = path.read_text().splitlines()
    lines[-10] = lines[-10][:40]
    write_lines(path, lines)


def records(path: Path, operations: Operations) -> None:
    """Write one JSON object for each operation, with an application's own names."""
    write_json_lines(
        path,
        (
            {
                "client": op.process,
                "op": op.f,
                "key": f"user:{op.key}",
                "value": op.answer,
                "call": op.call,
                "return": None if op.type == "info" else op.end,
            }
            for op in operations
        ),
    )


def edn_value(value: Any) -> str:
    if isinstance(value, list):
        return f"[{' '.join(map(edn_value, value))}]"
    if isinstance(value, str):
        return f":{value}"
    return "nil" if value is None else str(value)


def keyed(op: Operation, value: Any) -> Any:
    return value if op.key is None else [op.key, value]


def edn(path: Path, operations: Operations) -> None:
    write_lines(
        path,
        (
            f"{{:type :{kind}, :f :{op.f}, :value {edn_value(keyed(op, value))}, :time {time}, "
            f":process {op.process}{', :error :timeout' * (kind == 'info')}, :index {index}}}"
            for index, time, kind, value, op in events(operations)
        ),
    )


def jepsen_log(path: Path, operations: Operations) -> None:
    write_lines(
        path,
        (
            f"INFO  jepsen.util - {op.process}\t:{kind}\t:{op.f}\t{edn_value(keyed(op, value))}"
            for _, _, kind, value, op in events(operations)
        ),
    )


def elle_json(path: Path, operations: Operations) -> None:
    entries = [
        {"type": kind, "f": op.f, "value": value, "process": op.process, "time": time, "index": index}
        for index, time, kind, value, op in events(operations)
    ]
    path.write_bytes(encode(entries))


def porcupine_kv(path: Path, operations: Operations) -> None:
    write_lines(
        path,
        (
            f'{{:process {op.process}, :type :{kind}, :f :{op.f}, :key "{op.key}", '
            f":value {'nil' if value is None else encode(value).decode()}}}"
            for _, _, kind, value, op in events(operations)
        ),
    )


def csv(path: Path, operations: Operations) -> None:
    rows = (
        f"{time},{op.process},{kind},{op.f},{op.key},{'' if value is None else value}"
        for _, time, kind, value, op in events(operations)
    )
    write_lines(path, ["time,process,type,f,key,value", *rows])


def call_log(path: Path, operations: Operations) -> None:
    def line(kind: str, value: Any, op: Operation) -> str:
        shown = (kind == "invoke") == (op.f == "write")
        step = "Call" if kind == "invoke" else "Return"
        return f"{op.process} {step} {op.f.title()}{f' {edn_value(value)}' * shown}"

    write_lines(
        path, (line(kind, value, op) for _, _, kind, value, op in events(operations) if kind != "info")
    )


def logfmt(path: Path, operations: Operations) -> None:
    write_lines(
        path,
        (
            f"time={time} process={op.process} type={kind} f={op.f} key={op.key}"
            + ("" if value is None else f" value={value}")
            for _, time, kind, value, op in events(operations)
        ),
    )


def etcd(path: Path, operations: Operations) -> None:
    """Write a report of etcd's robustness tests: reads and writes by each client, and one watch of all keys."""
    by_client = defaultdict(list)
    revision, revisions, watched = 1, {}, []
    for op in operations:
        key, value = f"key{op.key}", {"Value": str(op.answer), "Hash": 0}
        if op.f == "write":
            revision = revisions[op.answer] = revision + 1
            put = {"Type": "put-operation", "Put": {"Key": key, "Value": value, "LeaseID": 0}}
            request = {"Type": "txn", "Txn": {"Conditions": None, "OperationsOnSuccess": [put]}}
            response = {"Txn": {"Failure": False, "Results": [{"KVs": None, "Count": 0, "Deleted": 0}]}}
            event = {"Type": "put-operation", "Key": key, "Value": value, "Revision": revision}
            watched.append({"Events": [event], "Revision": revision, "Time": op.end})
        else:
            found = [{"Key": key, "Value": value, "ModRevision": revisions[op.answer]}] if op.answer else []
            request = {"Type": "range", "Range": {"Start": key, "End": "", "Limit": 0, "Revision": 0}}
            response = {"Range": {"KVs": found, "Count": len(found)}}
        output = {**response, "Revision": revision, "Error": ""}
        by_client[op.process].append(
            {"ClientId": op.process, "Input": request, "Call": op.call, "Output": output, "Return": op.end}
        )
    for client, entries in by_client.items():
        (path / f"client-{client}").mkdir(parents=True)
        write_json_lines(path / f"client-{client}" / "operations.json", entries)
    watch = {"Request": {"Key": "key", "Revision": 1, "WithPrefix": True}, "Responses": watched}
    write_json_lines(path / "client-0" / "watch.json", [watch])
