"""A value in one list or map too many, or too few, is checked or rejected, and never crashes a checker."""

import json

import pytest
from msgspec.structs import replace

from checkers import MalformedHistoryError, check, registry
from checkers.history import NEMESIS
from tests.checkers.contract.subjects import SUBJECTS, checker_of, pairs
from tests.sample_size import sized


def renested(value):
    """Yield the value with one level more or less, at each of its first places."""
    yield from ([value], [value] * 3, {"a": value})
    if isinstance(value, list | tuple) and value:
        yield value[0]
        for at, part in enumerate(value[:3]):
            yield from ([*value[:at], other, *value[at + 1 :]] for other in renested(part))
    elif isinstance(value, dict):
        for name, part in value.items():
            yield from ({**value, name: other} for other in renested(part))


def misshapen(history):
    """Yield histories in which all keys, or all values, of one function are nested wrongly in the same way."""
    for f in sorted({op.f for op in history if op.process != NEMESIS}):
        for field in ("key", "value"):
            changes = {op.index: list(renested(getattr(op, field))) for op in history if op.f == f}
            for n in range(max(map(len, changes.values()))):
                yield [
                    replace(op, **{field: changes[op.index][n]}) if n < len(changes.get(op.index, ())) else op
                    for op in history
                ]


def crashes(name, record):
    for history in misshapen(record.history):
        try:
            registry.create(checker_of(name)).check(replace(record, history=history))
        except ValueError:  # the command line shows it as an error in the input
            continue
        except Exception as e:  # noqa: BLE001
            yield repr(e), history


@pytest.mark.parametrize("name", SUBJECTS)
def test_no_nesting_crashes_a_checker(name):
    shortest = sorted(pairs(name), key=lambda record: len(record.history))
    for record in sized(shortest[:1], shortest):
        assert next(crashes(name, record), None) is None


def test_a_transaction_in_one_list_too_many_is_malformed(tmp_path):
    def checked(transaction):
        ops = [{"process": 0, "type": kind, "f": "txn", "value": transaction} for kind in ("invoke", "ok")]
        path = tmp_path / "history.jsonl"
        path.write_text("\n".join(map(json.dumps, ops)))
        return check(path, "causal")

    transaction = [["w", 1, 2], ["r", 1, 2], ["w", 2, 3]]
    assert checked(transaction).verdict != "invalid"
    with pytest.raises(MalformedHistoryError, match="op 0"):
        checked([transaction])
