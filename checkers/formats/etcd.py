"""Reports of etcd's robustness tests: one directory per client, or all files concatenated into one.

``operations.json`` holds a client's requests in Porcupine's format, and ``watch.json`` its watch events.
https://github.com/etcd-io/etcd/tree/main/tests/robustness

| in a report | here |
|---|---|
| a range of one key | ``get`` |
| a range of many keys | a ``get`` of each known key in the range, found or not, at the same time |
| a transaction | the puts, deletes and ranges of the executed branch, as concurrent operations |
| a put or delete conditional on a revision | a ``cas`` that expects the value at that revision, if known |
| a deletion of a key that is not there | a ``get`` that finds nothing |
| the revocation of a lease | a ``delete`` of each key that was attached to it |
| an error as the answer | the outcome is unknown |
| a watch | ``watch`` (checkers/coordination/watch.py) |

Compactions, defragmentations, other lease requests and reads of old revisions are skipped, because they do not
constrain the order of requests.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, NamedTuple, NoReturn

from checkers.columns import History
from checkers.formats import elle_json
from checkers.formats._errors import fail_at
from checkers.formats._fields import Fields
from checkers.formats._plain import check_lines
from checkers.formats._rows import packed
from checkers.history import MalformedHistoryError, Op, OpType

FILES = "client-*/*.json"
"""the files of a report, in its directory"""
EXPECTED = "a report directory that contains client-1/operations.json, or that file itself"
PUT, DELETE, RANGE = "put-operation", "delete-operation", "range-operation"
REVOKE = "leaseRevoke"
REQUEST_TYPES = ("range", "txn", "leaseGrant", REVOKE, "compact", "defragment")

Form = Mapping[str, Any]


class Step(NamedTuple):
    """The part of a request that concerns one key, with the values of its invocation and its completion."""

    f: str
    key: str | None
    request: Any = None
    reply: Any = None


def read(path: Path, fields: Fields | None = None) -> History:
    """Read a history. Raises MalformedHistoryError and OSError."""
    paths = sorted(path.glob(FILES)) if path.is_dir() else [path]
    if not paths:
        raise MalformedHistoryError(f"{path}: expected {EXPECTED}")
    found = [(one, form) for one in paths for form in _forms(one)]
    report = _Report()
    for translate in (report.collect_values, report.translate):
        for one, form in found:
            try:
                translate(form)
            except (KeyError, TypeError, AttributeError, ValueError) as e:
                what = f"the field {e} is missing" if isinstance(e, KeyError) else str(e)
                fail_at(one, 1, f"not an operation from etcd's robustness tests: {what}")
    if not path.is_dir():
        report.check_complete(path)
    if fields is not None:
        fields.met_all()

    def reject(_position: int, error: Exception) -> NoReturn:
        raise MalformedHistoryError(f"{path}:1:1: invalid operations in this etcd report: {error}") from error

    try:
        ops = [*report.ops()]
    except TypeError as e:  # the times cannot be compared
        reject(0, e)
    return packed(ops, reject)


def _forms(path: Path) -> Iterator[Form]:
    """Yield the objects of a file, one after the other."""
    check_lines(path)
    for line, form in elle_json.records(path, Fields()):
        if not isinstance(form, dict) or not ({"Input", "Output"} <= form.keys() or "Request" in form):
            fail_at(path, line, f"not an operation from etcd's robustness tests; expected {EXPECTED}")
        yield form


class _Report:
    """Translates the requests and watches in all files of a report into ops."""

    def __init__(self) -> None:
        self._ops: list[Op] = []
        self._watches = 0
        self._written: set[tuple[str, str]] = set()
        self._read: dict[tuple[str, str], None] = {}
        self._values: dict[tuple[str, int], str] = {}
        """(key, revision) -> the value that was written there"""
        self._deleted_keys: dict[int, list[str]] = {}
        """revision -> keys whose deletion watches reported"""
        self._keys: set[str] = set()

    def collect_values(self, form: Form) -> None:
        """Collect keys, and values by revision. Call this with the whole report before any ``translate``."""
        for response in _list_field(form, "Responses"):
            for event in _list_field(response, "Events"):
                key, revision = event["Key"], event["Revision"]
                self._keys.add(key)
                if event["Type"] == PUT:
                    self._values[key, revision] = _text(event)
                elif key not in self._deleted_keys.setdefault(revision, []):
                    self._deleted_keys[revision].append(key)
        if "Input" not in form:
            return
        txn, output = form["Input"].get("Txn") or {}, form["Output"]
        writes = [
            step
            for step in _list_field(txn, "OperationsOnSuccess") + _list_field(txn, "OperationsOnFailure")
            if step["Type"] == PUT
        ]
        for step in writes:
            key, value = step["Put"]["Key"], _text(step["Put"])
            self._keys.add(key)
            self._written.add((key, value))
            if output.get("Txn") and output.get("Revision"):
                self._values.setdefault((key, output["Revision"]), value)
        for answer in (output.get("Range") or {}, *_list_field(output.get("Txn") or {}, "Results")):
            for pair in _list_field(answer, "KVs"):
                self._keys.add(pair["Key"])
                if pair.get("Value"):
                    self._values[pair["Key"], pair["ModRevision"]] = _text(pair)
                    self._read.setdefault((pair["Key"], _text(pair)))

    def ops(self) -> Iterator[Op]:
        """Yield the ops in the order in which they happened."""
        for index, op in enumerate(sorted(self._ops, key=lambda op: (op.time, op.type != "invoke"))):
            op.index = index
            yield op

    def check_complete(self, path: Path) -> None:
        """Refuse a report that lacks some clients: values that they wrote would seem to come from nowhere."""
        missing = next((pair for pair in self._read if pair not in self._written), None)
        if missing is not None and self._written:
            raise MalformedHistoryError(
                f"{path}:1:1: a read of key {missing[0]} returned {missing[1]!r}, but no client in this "
                "file wrote that value; pass the report directory to include the operations of all clients"
            )

    def translate(self, form: Form) -> None:
        """Translate a request, or a watch with all that it delivered."""
        if "Request" in form:
            self._watch(form)
            return
        request, output = form["Input"], form["Output"]
        if request["Type"] not in REQUEST_TYPES:  # skipping it could hide a write
            raise ValueError(f"unknown request type {request['Type']!r}; expected {', '.join(REQUEST_TYPES)}")
        unknown = any(output.get(name) for name in ("Error", "Persisted", "PartialResponse"))
        if output.get("ClientError") or (unknown and request["Type"] == "range"):
            return  # the request had no effect, or it was a read without an answer
        steps = list(self._possible_steps(request) if unknown else self._completed_steps(request, output))
        process = form.get("ClientId", form.get("ClientID"))
        for number, step in enumerate(steps):
            self._add(
                step,
                f"{process}.{number}" if number else process,
                form["Call"],
                form["Return"],
                "info" if unknown else "ok",
                output.get("Error") or None,
            )

    def _add(
        self, step: Step, process: Any, begin: int, end: int, outcome: OpType, error: str | None
    ) -> None:
        reply = step.request if outcome == "info" else step.reply
        self._ops.append(Op(0, begin, process, "invoke", step.f, step.key, step.request))
        self._ops.append(Op(0, end, process, outcome, step.f, step.key, reply, None, error))

    def _completed_steps(self, request: Form, output: Form) -> Iterator[Step]:
        """Yield the single-key steps of a request that was answered."""
        revision = output.get("Revision", 0)
        if request["Type"] == "range" and not request["Range"].get("Revision"):
            yield from self._range_reads(request["Range"], output["Range"])
        elif request["Type"] == REVOKE:
            yield from (
                Step("delete", key, None, {"revision": revision})
                for key in self._deleted_keys.get(revision, ())
            )
        elif request["Type"] == "txn":
            failed = output["Txn"].get("Failure", False)
            taken = _list_field(request["Txn"], "OperationsOnFailure" if failed else "OperationsOnSuccess")
            for step, result in zip(taken, _list_field(output["Txn"], "Results"), strict=False):
                if step["Type"] == RANGE:
                    yield from self._range_reads(step["Range"], result)
                elif step["Type"] == DELETE and not result.get("Deleted"):
                    yield Step("get", step["Delete"]["Key"])
                else:
                    yield self._write(step, {} if failed else request["Txn"])._replace(
                        reply={"revision": revision}
                    )

    def _possible_steps(self, request: Form) -> Iterator[Step]:
        """Yield the writes that a request with an unknown outcome may have made."""
        txn = request.get("Txn") or {}
        for name in ("OperationsOnSuccess", "OperationsOnFailure"):
            for step in _list_field(txn, name):
                if step["Type"] != RANGE:
                    yield self._write(step, txn if name == "OperationsOnSuccess" else {})

    def _write(self, step: Form, txn: Form) -> Step:
        """Translate a put or delete. It becomes a ``cas`` if ``txn`` requires a known revision of the same key."""
        is_put = step["Type"] == PUT
        key = step["Put" if is_put else "Delete"]["Key"]
        value = _text(step["Put"]) if is_put else None
        for condition in _list_field(txn, "Conditions"):
            revision = condition.get("ExpectedRevision", 0)
            if condition["Key"] != key or condition.get("ExpectedVersion"):
                continue
            if not revision or (key, revision) in self._values:
                return Step("cas", key, [self._values.get((key, revision)) if revision else None, value])
        return Step("put", key, value) if is_put else Step("delete", key)

    def _range_reads(self, request: Form, answer: Form) -> Iterator[Step]:
        """Yield a ``get`` for each known key in the requested range. Keys missing from the answer read as None."""
        if request.get("KeysOnly"):
            return
        shown = {pair["Key"]: _text(pair) for pair in _list_field(answer, "KVs")}
        start, end = request["Start"], request.get("End") or ""
        if not end:
            yield Step("get", start, None, shown.get(start))
            return
        if answer.get("Count", 0) > len(shown):  # truncated response: it covers only keys up to its last one
            end = max(shown, default=start)
        for key in sorted(self._keys):
            if start <= key < end or key in shown:
                yield Step("get", key, None, shown.get(key))

    def _watch(self, form: Form) -> None:
        """Translate each response of a watch into a ``watch`` operation. The first carries the start revision."""
        request = form["Request"] or {}
        self._watches += 1
        name = f"watch {self._watches}"
        value: dict[str, Any] = {"watch": name}
        if request.get("WithPrefix"):
            value["prefix"] = request.get("Key", "")
        first = {**value, "from": request["Revision"]} if request.get("Revision") else value
        last = -1
        for response in _list_field(form, "Responses"):
            if response.get("Error"):
                continue
            reply: dict[str, Any] = {"events": [_event(e, request) for e in _list_field(response, "Events")]}
            if response.get("IsProgressNotify"):
                reply["bookmark"] = response["Revision"]
            key = None if request.get("WithPrefix") else request.get("Key")
            last = max(last + 1, response.get("Time", 0))
            self._add(Step("watch", key, first, reply), name, last, last, "ok", None)
            first = value


def _event(event: Form, request: Form) -> dict[str, Any]:
    found = {"revision": event["Revision"], "key": event["Key"]}
    found |= {"value": _text(event)} if event["Type"] == PUT else {"type": "delete"}
    if request.get("WithPrevKV"):
        found["previous"] = _text(event["PrevValue"]) if event.get("PrevValue") else None
    return found


def _text(holder: Form) -> str:
    """Return the value of an etcd put, key-value pair or event; ``#<hash>`` if the report has only its hash."""
    value = holder.get("Value") or {}
    return value.get("Value") or (f"#{value['Hash']}" if value.get("Hash") else "")


def _list_field(form: Form, name: str) -> list[Any]:
    """Return the list in field ``name``; an empty one if the field is null, as Go writes empty lists, or missing."""
    return form.get(name) or []
