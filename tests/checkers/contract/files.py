"""Writes a history in each format that can hold it, and reads it back."""

from checkers import formats
from checkers.columns import History
from checkers.formats import edn
from checkers.history import NEMESIS
from tests.checkers.formats.samples import calls, table, written

UNWRITTEN = {"etcd"}
"""Its reports hold etcd's own requests and responses, not histories."""
FORMATS = [name for name in formats.NAMES if name not in UNWRITTEN]
KEYS_IN_VALUES = {"edn", "elle-json", "maelstrom", "jepsen-log"}


def round_trip(record, subject, form, path):
    """Return the history as it is read from a file, or None if the format cannot hold it."""
    content = encoded(record, subject, form)
    if content is None:
        return None
    path.write_bytes(content)
    has_keys = any(op.key is not None for op in record.history)
    return formats.read(path, form, formats.Meant(keys=has_keys and form in KEYS_IN_VALUES))


def encoded(record, subject, form):
    if not record.history or not _holds(record, subject, form):
        return None
    history = History.from_ops(record.history)
    try:
        writer = {"csv": table, "call-log": calls, "jepsen-log": _log}.get(form)
        return writer(history) if writer else written(history, form)
    except formats.CannotWriteError:
        return None


def _holds(record, subject, form):
    ops = record.history
    if form == "porcupine-kv":
        return record.options.get("model") == "append-kv"
    if form == "call-log" and any(op.process == NEMESIS or op.error or op.key is not None for op in ops):
        return False
    invoked = {(op.process, op.key) for op in ops if op.type == "invoke"}
    if form in KEYS_IN_VALUES and any(
        op.key is not None and (op.process, op.key) not in invoked for op in ops
    ):
        return False  # a completion has the key of its invocation
    if form in ("call-log", "jepsen-log") and (subject.is_timed or any(op.node for op in ops)):
        return False
    return form not in ("csv", "call-log") or all(op.value != "" for op in ops)


def _log(history):
    has_keys = edn.uniform_keys(history)
    lines = []
    for op in history:
        process = op.process if isinstance(op.process, int) else f":{op.process}"
        value = edn._value([op.key, op.value] if has_keys and op.process != NEMESIS else op.value)
        error = "" if op.error is None else f"\t{edn._value(op.error)}"
        lines.append(f"INFO  jepsen.util - {process}\t:{op.type}\t:{op.f}\t{value}{error}\n")
    return "".join(lines).encode()
