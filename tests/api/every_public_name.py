"""A user's program that uses every public name and prints what it gets. test_namesakes.py runs it."""

import copy
import json
import pickle
import typing
from concurrent.futures import ThreadPoolExecutor
from importlib import import_module
from types import FunctionType

import msgspec
from hypothesis import find, settings

import splitbrain

RUN = {"nodes": 3, "time_limit": 1, "rate": 20}


def show(*values):
    print(*values)  # noqa: T201


def annotations(value):
    try:
        return sorted(typing.get_type_hints(value))
    except NameError as e:  # imported only for type checkers
        return str(e)


def never_holds(_):
    return False


for module in ("", ".adapters", ".checkers", ".faults", ".fleet", ".strategies", ".workloads"):
    public = import_module(f"splitbrain{module}")
    for name in public.__all__:
        value = getattr(public, name)
        if isinstance(value, type | FunctionType):
            show(module, name, pickle.loads(pickle.dumps(value)) is value, annotations(value))

checkers = splitbrain.checkers
ops = [checkers.Op(0, 0, 0, "invoke", "read"), checkers.Op(1, 1, 0, "ok", "read", value=7)]
assert msgspec.json.decode(msgspec.json.encode(ops), type=list[checkers.Op]) == ops
for name in ("linearizability", "set-full", "counter", "sessions"):
    running = checkers.online(name, {})
    for op in ops[: 2 if name == "linearizability" else 0]:
        running.observe(op)
    show(checkers.describe(name).summary, running.result().verdict)
with ThreadPoolExecutor(4) as pool:
    show(*pool.map(lambda initial: checkers.check(ops, initial=initial).verdict, range(5, 13)))

with open("history.jsonl", "w") as file:  # noqa: PTH123
    for kind, value in (("invoke", None), ("ok", 7)):
        file.write(json.dumps({"process": 0, "type": kind, "f": "read", "value": value}) + "\n")
valid = splitbrain.run(nemesis=["kill"], **RUN)
failed = splitbrain.hunt(runs=2, invariants=[never_holds], shrink=False, **RUN)
for outcome in (valid, failed, splitbrain.check("history.jsonl", model="cas-register", initial=1)):
    show(outcome, outcome.signs, len(outcome.anomalies), bool(outcome.diagnosis), outcome.report.is_file())
    assert pickle.loads(pickle.dumps(outcome.results)) == copy.deepcopy(outcome.results)
show(len(valid.messages()), valid.state("n0").term, splitbrain.check(valid.directory))

first = {"condition": bool, "settings": settings(max_examples=3, database=None, phases=["generate"])}
faults = find(splitbrain.strategies.faults(nemesis=["kill"], **RUN | {"time_limit": 5}), **first)
operations = find(splitbrain.strategies.operations(**RUN), **first)
assert pickle.loads(pickle.dumps((faults, operations))) == (faults, operations)
try:
    splitbrain.run(nodes=0)
except splitbrain.UsageError as e:
    show(e)
