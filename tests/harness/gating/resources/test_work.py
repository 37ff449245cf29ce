"""The count of work sees what is hidden in one call or operator, and changes no result."""

import runpy

import pytest

from harness.gating.simulated.measuring.memory import held
from harness.gating.simulated.measuring.work_counter import WorkCounter

MODULE = '''
"""A docstring."""
from __future__ import annotations
import bisect, copy, hashlib, heapq, itertools, json, zlib
import msgspec

encode = msgspec.msgpack.Encoder().encode

class Box(msgspec.Struct):
    content: object

class Base:
    @property
    def total(self):
        return sum(self.log)

    @staticmethod
    def update(values):
        return values

class Core(Base):
    def __init__(self, n):
        self.log, self.table, self.members = list(range(n)), dict.fromkeys(range(n), 1), set(range(n))
        self.twin, self.frozen, self.data = list(self.log), tuple(self.log), encode(self.log)
        self.fixed = frozendict(self.table)

    def step(self):
        log, table, members, data = self.log, self.table, self.members, self.data
        {}
'''
LINEAR = (
    "return [one for one in log if one < 0]",
    "for one in log: pass",
    "return encode(Box(log))",
    "return msgspec.msgpack.decode(data)",
    "return json.dumps(table)",
    "return f'{log!r:>{3}}'",
    "return zlib.crc32(data)",
    "return hashlib.sha256(data).digest()",
    "return copy.deepcopy(Box(log)).content",
    "return sorted(log)[0]",
    "log.sort()",
    "return heapq.nsmallest(1, log)",
    "return log[1:]",
    "return log + [1]",
    "return [*log, 1]",
    "return {**table}",
    "return {**one for one in [table]}",
    "return [*one for one in [log]]",
    "return dict(table)",
    "return table.copy()",
    "self.frozen += (1,)",
    "self.fixed |= {0: 1}",
    "return self.fixed | {0: 1}",
    "return frozendict(table)",
    "return members - members",
    "return -1 not in log",
    "return 0 in table.values()",
    "return log.index(log[-1])",
    "return log.pop(0)",
    "return log == self.twin",
    "return max(table.values())",
    "return sum(map(abs, log))",
    "return all(table.values())",
    "return next(filter((0).__gt__, log), None)",
    "return next(itertools.islice(table, len(log) - 1, None))",
    "return -1 in map(abs, log)",
    "return {-1}.isdisjoint(log)",
    "return hash(self.frozen)",
    "return super().total",
)
CONSTANT = (
    "return len(log), log[-1], log[-3:], log.pop()",
    "return -1 in table, -1 in members, 0 in log",
    "return bisect.bisect(log, 5)",
    "return Box(log).content, Box(data).content",
    "return table.get(-1, data), table.setdefault(-1, log)",
    "return next(iter(table)), next(reversed(log))",
    "return list(itertools.islice(log, 3))",
    "return any(log)",
    "return next(filter(None, log)), {-1}.isdisjoint(members), -1 in range(len(log))",
    "return self.update(log), self.update(data)",
    "return members & {1}, {1} - members, {1} <= members, log == []",
    "return max(log, [], key=len)",
    "self.log += [1]; members |= {1}; members.remove(1); table.update({1: 2})",
    "return (lambda: 1)(), (lambda: 2)(), sorted(locals())",
)


def work_at_two_sizes(tmp_path, statement):
    file = tmp_path / "core.py"
    file.write_text(MODULE.format(statement))
    make = runpy.run_path(str(file))["Core"]
    counter, code = WorkCounter([make(0)]), make.step.__code__
    for size in (20, 4000):
        core = make(size)
        with counter.counting() as work:
            result = core.step()
        assert make.step.__code__ is code
        assert result == make(size).step()
        yield sum(work.values())


@pytest.mark.parametrize("statement", LINEAR)
def test_a_pass_over_the_state_is_counted(tmp_path, statement):
    small, large = work_at_two_sizes(tmp_path, statement)
    assert large > 10 * small > 0


@pytest.mark.parametrize("statement", CONSTANT)
def test_a_large_operand_alone_costs_nothing(tmp_path, statement):
    small, large = work_at_two_sizes(tmp_path, statement)
    assert large == small > 0


@pytest.mark.parametrize(
    ("module", "imports", "call"),
    [("work_a", "lazy from work_a import scan", "scan"), ("work_b", "lazy import work_b", "work_b.scan")],
)
def test_a_lazily_imported_helper_is_counted(tmp_path, monkeypatch, module, imports, call):
    monkeypatch.syspath_prepend(tmp_path)
    (tmp_path / f"{module}.py").write_text("def scan():\n    for _ in range(1000): pass")
    (file := tmp_path / "core.py").write_text(f"lazy import absent_module\n{imports}\ndef step(): {call}()")
    step = runpy.run_path(str(file))["step"]
    with WorkCounter([step]).counting() as work:
        step()
    assert sum(work.values()) > 1000


def test_a_frozendict_holds_as_much_memory_as_a_dict():
    table = {number: [str(number)] for number in range(100)}
    assert held(frozendict(table)).total() == held(table).total()
