"""The index of faults agrees with a scan of all of them, but examines only those near the interval."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from checkers.faults import HONESTY, Fault
from checkers.history import NEMESIS, Op
from checkers.liveness import timeline
from checkers.liveness.timeline import Timeline, overlaps

TIMES = st.integers(0, 20)
FAULTS = st.tuples(
    st.sampled_from(["kill", "membership", "byzantine", "request"]),
    TIMES,
    st.none() | TIMES,
    st.sampled_from(["n0", "n1"]),
)


def fault(number, family, since, length, node="n0"):
    def op(time, value):
        return Op(index=0, time=time, process=NEMESIS, type="info", f=family, value=value)

    start = op(since, {"targets": [node], "takes": [HONESTY] if family == "byzantine" else []})
    return Fault(number, family, start, None if length is None else op(since + length, {}))


@given(st.lists(FAULTS, max_size=8), TIMES, TIMES)
def test_it_agrees_with_a_scan(drawn, first, length):
    injected, last = [fault(number, *one) for number, one in enumerate(drawn)], first + length
    index, faults = Timeline(injected), [f for f in injected if f.family != "request"]
    assert index.during(first, last) == [f for f in faults if overlaps(f, first, last)]
    heals = [f.stop.time for f in faults if f.stop and f.stop.time <= first]
    assert index.last_heal(first) == max(heals, default=0)
    begun = [f for f in faults if f.since < last]
    assert index.byzantine(last) == {f.targets[0] for f in begun if f.family == "byzantine"}
    change = index.last_change(last)
    assert (change and change.since) == max(
        (f.since for f in begun if f.family == "membership"), default=None
    )


def test_a_query_examines_only_nearby_and_permanent_faults(monkeypatch):
    faults = [fault(0, "kill", 0, None), *(fault(n, "kill", 10 * n, 5) for n in range(1, 10_000))]
    examined = []
    monkeypatch.setattr(timeline, "overlaps", lambda one, *_: examined.append(one.number))
    Timeline(faults).during(50_000, 50_012)
    assert sorted(examined) == [0, 5_000, 5_001]
