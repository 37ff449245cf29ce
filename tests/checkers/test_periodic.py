"""While a run goes on, the batch checkers are called again and again: when, how often, and with which result."""

from __future__ import annotations

from importlib.metadata import EntryPoint
from random import Random  # noqa: TID251 - seeded, and it decides only which histories are tried
from typing import Any

import pytest

from checkers import registry
from checkers.columns import History
from checkers.history import MalformedHistoryError, Op
from checkers.periodic import EFFORT, PATIENCE, Periodic
from checkers.record import Record
from checkers.result import Result
from tests.checkers.histories import History as Made
from tests.checkers.linearizability.steps import history, simulated
from tests.checkers.random_histories import scramble
from tests.checkers.txn.scrambling import scrambled
from tests.sample_size import sized


def registers(seed: int) -> list[Op]:
    """Return the history of a register. With an odd seed some answers are wrong."""
    return history(simulated(Random(seed), 25, 4, (3, 100_000)[seed // 2 % 2], lies=seed % 2))


JUDGES: list[tuple[str, dict[str, Any], Any]] = [
    ("linearizability", {}, registers),
    ("linearizability", {"model": "append-list"}, lambda seed: scramble("list", seed, 40, wrong=0)),
    ("list-append", {}, lambda seed: scrambled(seed, "append")),
    ("list-append", {"model": "strong-snapshot-isolation"}, lambda seed: scrambled(seed, "append")),
    ("rw-register", {}, lambda seed: scrambled(seed, "w")),
    ("causal", {}, lambda seed: scramble("register", seed, 60, wrong=10)),
    ("causal", {"level": "cc"}, lambda seed: scramble("list", seed, 60, wrong=0)),
    ("set-full", {"linearizable": True}, lambda seed: scramble("set", seed, 40, wrong=seed % 2 * 20)),
    ("unique-ids", {}, lambda seed: scramble("ids", seed, 60, wrong=seed % 2 * 40)),
]
cases = pytest.mark.parametrize(
    ("name", "options", "make"), JUDGES, ids=lambda x: x if type(x) is str else ""
)


def batch(name: str, ops: Any, options: dict[str, Any]) -> Any:
    return said(registry.create(name).check(Record(ops, options=options)))


def said(result: Result) -> Any:
    """Return the result without the time that it took."""
    return result.verdict, result.why, result.coverage, result.anomalies


def judge(name: str, options: dict[str, Any], **more: Any) -> Any:
    return registry.online(name, options, **more)


@pytest.mark.nightly_except("linearizability--0", "list-append--0")
@cases
def test_a_violation_is_told_before_the_run_has_grown_by_half(
    name: str, options: dict[str, Any], make: Any
) -> None:
    told = 0
    for seed in range(20):
        if told == sized(1, 20):
            break
        ops = make(seed)
        online = judge(name, options)
        impossible = 0
        for count, op in enumerate(ops, 1):
            online.observe(op)
            if not impossible and batch(name, ops[:count], options)[0] == "invalid":
                impossible = count
            if online.violated():
                assert impossible
                told += 1
                break
            assert not impossible or count < impossible * 3 / 2
    assert sized(1, 3) <= told < 20


@pytest.mark.nightly_except("linearizability--0", "list-append--0")
@cases
def test_the_verdict_is_that_of_the_batch_at_any_time(name: str, options: dict[str, Any], make: Any) -> None:
    verdicts = set()
    for seed in range(8):
        if seed >= sized(2, 8) and verdicts >= {"valid", "invalid"}:
            break
        ops = make(seed)
        online = judge(name, options)
        for count, op in enumerate(ops, 1):
            online.observe(op)
            if count % 5 == 0:
                assert said(online.result()) == batch(name, ops[:count], options)
                assert online.violated() or online.verdict() != "invalid"
                verdicts.add(online.verdict())
    assert verdicts >= {"valid", "invalid"}


@cases
def test_columns_that_come_first_are_judged_alike(name: str, options: dict[str, Any], make: Any) -> None:
    for seed in range(sized(2, 8)):
        ops = make(seed)
        online = judge(name, options)
        half = len(ops) // 2
        online.observe_all(History.from_ops(ops[:half]))
        assert said(online.result()) == batch(name, ops[:half], options)
        online.observe(ops[half])
        online.observe_all(ops[half + 1 :])
        assert said(online.result()) == batch(name, ops, options)


class Noting:
    """A checker that records its calls. ``spends``: what happens during each."""

    name = "noting"
    anomalies = ()
    final_violations = True

    def __init__(self, spends: Any = None) -> None:
        self.asked: list[int] = []
        self.options: list[dict[str, Any]] = []
        self.history: Any = None
        self._spends = spends

    def check(self, record: Record) -> Result:
        self.asked.append(len(record.history))
        self.options.append(record.options)
        self.history = record.history
        if self._spends:
            self._spends()
        return Result("valid", self.name)


def ops(count: int) -> list[Op]:
    return [Op(n, n, n // 2, ("invoke", "ok")[n % 2], "read") for n in range(count)]  # type: ignore[arg-type]


@pytest.mark.parametrize("count", [10, 1000, 20_000])
def test_a_loop_over_a_run_costs_three_batches_at_the_most(count: int) -> None:
    noting = Noting()
    online = Periodic(noting)
    for op in ops(count):
        online.observe(op)
    assert sum(noting.asked) <= 3 * count


def test_before_the_end_a_search_is_bounded_by_what_it_explores_and_not_by_time() -> None:
    noting = Noting()
    online = Periodic(noting, {"model": "register"})
    online.observe_all(ops(50))
    online.observe(ops(51)[-1])
    assert online.verdict() == "valid"
    assert noting.asked == [0, 50, 51]
    assert noting.options == [
        {"model": "register"},
        {"model": "register", "effort": 50 * EFFORT},
        {"model": "register"},
    ]


def test_by_a_clock_the_batch_is_asked_when_ten_times_as_long_has_passed_as_it_took() -> None:
    now = [0.0]

    def spends() -> None:
        now[0] += 2.0

    noting = Noting(spends)
    online = Periodic(noting, clock=lambda: now[0])
    online.observe_all(ops(1000))
    asked_at, noting.asked = now[0], []
    for op in ops(100):
        now[0] += 0.9
        online.observe(op)
        if noting.asked:
            break
    assert now[0] - 2.0 - asked_at == pytest.approx(2.0 * PATIENCE, abs=0.9)


def test_columns_stay_columns_until_more_comes() -> None:
    noting = Noting()
    online = Periodic(noting)
    columns = History.from_ops(ops(10))
    online.observe_all(columns)
    assert noting.history is columns
    online.observe(ops(11)[-1])
    assert online.verdict() == "valid"
    assert list(noting.history) == ops(11)


def test_what_does_not_fit_is_refused_in_one_line() -> None:
    online = judge("linearizability", {})
    online.observe(Op(0, 0, 1, "invoke", "read"))
    with pytest.raises(MalformedHistoryError, match="op 1: process 1 invokes"):
        online.observe(Op(1, 0, 1, "invoke", "read"))


@pytest.mark.parametrize(
    ("name", "option"),
    [("linearizability", "model"), ("list-append", "model"), ("rw-register", "model"), ("causal", "level")],
)
def test_an_option_that_does_not_exist_is_refused_before_the_run(name: str, option: str) -> None:
    with pytest.raises(ValueError, match="nonsense"):
        judge(name, {option: "nonsense"})


def test_an_element_that_a_set_lacks_may_come_and_one_that_nobody_added_may_not_go() -> None:
    h = Made()
    h.done(0, "add", 1)
    h.done(1, "read", None, [])
    online = judge("set-full", {})
    online.observe_all(h.ops)
    assert (online.verdict(), online.violated()) == ("invalid", False)
    h.done(1, "read", None, [1])
    online.observe_all(h.ops[4:])
    assert (online.verdict(), online.violated()) == ("valid", False)
    h.done(1, "read", None, [1, 2])
    online.observe_all(h.ops[6:])
    assert (online.verdict(), online.violated()) == ("invalid", True)


class Final(Noting):
    """A checker whose findings a later op may undo."""

    final_violations = False


def test_another_packages_checker_is_followed_if_its_violations_last(monkeypatch: pytest.MonkeyPatch) -> None:
    entries = [
        EntryPoint(name, f"{__name__}:{kind.__name__}", registry.GROUP)
        for name, kind in (("noting", Noting), ("final", Final))
    ]
    monkeypatch.setattr(registry, "entry_points", lambda *, group: entries if group else [])
    online = judge("noting", {})
    online.observe_all(ops(4))
    assert (online.name, online.verdict(), online.violated()) == ("noting", "valid", False)
    assert judge("final", {}) is None
