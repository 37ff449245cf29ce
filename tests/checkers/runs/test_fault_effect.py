from __future__ import annotations

from typing import Any

import pytest

from checkers.runs.earlier import EVIDENCE
from checkers.runs.fault_effect import UNRESTORED, FaultEffect
from tests.checkers.histories import History, types
from tests.text import mentions

# --- earlier records: their evidence does not say whether it shows anything ---------------------------------

DEAD = {"was_up": True, "incarnation_before": 1, "incarnation_after": 1, "exit_status": -9, "up": False}

# family -> evidence that bites, and the smallest change after which it does not
SLOW = {"syncs": 4, "sync_us": 26_000, "sync_us_before": 1_000}
DAMAGED = {"was_up": True, "incarnation_before": 1, "incarnation_after": 2, "damaged": 1}


def one(state: dict[str, Any]) -> dict[str, Any]:
    return {"nodes": {"n1": state}}


EVIDENCE_PAIRS: dict[str, list[tuple[dict[str, Any], dict[str, Any], dict[str, Any]]]] = {
    "partition": [({}, {"refused": {"n0>n1": 0, "n1>n0": 1}}, {"refused": {"n0>n1": 0, "n1>n0": 0}})],
    "link": [({}, {"altered": {"n0>n1": 5}}, {"altered": {}})],
    "kill": [
        ({}, {"nodes": {"n1": DEAD}}, {"nodes": {"n1": {**DEAD, "was_up": False}}}),
        ({}, {"nodes": {"n1": DEAD}}, {"nodes": {"n1": {**DEAD, "up": True}}}),
        ({}, {"nodes": {"n1": DEAD}}, {"nodes": {"n1": {**DEAD, "exit_status": None}}}),
        (
            {},
            {"nodes": {"n1": {**DEAD, "up": True, "incarnation_after": 2}}},
            {"nodes": {"n1": {**DEAD, "up": True}}},
        ),
    ],
    "power-loss": [({}, {"nodes": {"n1": DEAD}}, {"nodes": {}})],
    "pause": [
        (
            {},
            {"nodes": {"n1": {"paused": True, "stalled": 1}}},
            {"nodes": {"n1": {"paused": True, "stalled": 0}}},
        ),
        (
            {},
            {"nodes": {"n1": {"paused": True, "stalled": 1}}},
            {"nodes": {"n1": {"paused": False, "stalled": 1}}},
        ),
    ],
    "clock": [
        (
            {"offset_ns": 5_000_000, "rate_ppm": 0},
            {
                "nodes": {
                    "n1": {"offset_ns": 5000, "offset_ns_before": 0, "rate_ppm": 0, "rate_ppm_before": 0}
                }
            },
            {
                "nodes": {
                    "n1": {"offset_ns": 4999, "offset_ns_before": 0, "rate_ppm": 0, "rate_ppm_before": 0}
                }
            },
        ),
        (
            {"offset_ns": 0, "rate_ppm": 200},
            {
                "nodes": {
                    "n1": {"offset_ns": 99, "offset_ns_before": 0, "rate_ppm": 200, "rate_ppm_before": 0}
                }
            },
            {
                "nodes": {
                    "n1": {"offset_ns": 99, "offset_ns_before": 0, "rate_ppm": 200, "rate_ppm_before": 200}
                }
            },
        ),
        (
            {},
            {"nodes": {"n1": {"offset_ns": -7, "offset_ns_before": 0}}},
            {"nodes": {"n1": {"offset_ns": -7, "offset_ns_before": -7}}},
        ),
    ],
    "disk": [
        ({"delay_us": 50_000}, one(SLOW), one({**SLOW, "sync_us": 25_999})),
        ({"delay_us": 50_000}, one(SLOW), one({**SLOW, "syncs": 0})),
        ({}, one({"refused": 1}), one({"refused": 0})),
        ({}, one(DAMAGED), one({**DAMAGED, "damaged": 0})),
        ({}, one(DAMAGED), one({**DAMAGED, "was_up": False})),
        ({}, one(DAMAGED), one({**DAMAGED, "incarnation_after": 1})),
    ],
    "resource": [
        ({}, one({"throttled_ns": 1, "waited": 1}), one({"throttled_ns": 0, "waited": 1})),
        ({}, one({"throttled_ns": 1, "waited": 1}), one({"throttled_ns": 1, "waited": 0})),
        ({}, one({"throttled_ns": 1}), one({"throttled_ns": 0})),
        ({}, one(DEAD), one({**DEAD, "up": True})),
    ],
    "byzantine": [({"shape": "equivocate"}, one({"lies": 1}), one({"lies": 0}))],
}


def add(h: History, number: int, family: str, evidence: Any, detail: Any = None) -> None:
    common = {"fault": number, "targets": ["n1"]}
    h.nemesis(family, {**common, "phase": "start", "detail": detail or {}})
    h.nemesis(family, {**common, "phase": "stop", "evidence": evidence})


def test_every_family_is_tried() -> None:
    assert sorted(EVIDENCE_PAIRS) == sorted(EVIDENCE)


@pytest.mark.parametrize(
    ("family", "pair"), [(family, pair) for family, pairs in EVIDENCE_PAIRS.items() for pair in pairs]
)
def test_evidence(family: str, pair: tuple[dict[str, Any], dict[str, Any], dict[str, Any]]) -> None:
    detail, good, bad = pair
    for evidence, verdict in ((good, "valid"), (bad, "unknown"), ({}, "unknown"), (None, "unknown")):
        h = History()
        add(h, 0, family, evidence, detail)
        result = h.judge(FaultEffect(), nemesis=[f"{family}:shape"])
        assert result.verdict == verdict
        assert types(result) == ([] if verdict == "valid" else ["did-not-bite"])
        assert result.coverage["families"][family]["bit"] == (verdict == "valid")


# --- evidence that says it ----------------------------------------------------------------------------------


@pytest.mark.parametrize(("bit", "verdict"), [(True, "valid"), (False, "unknown"), (1, "unknown")])
def test_a_family_says_whether_its_fault_bit(bit: Any, verdict: str) -> None:
    """Neither its name nor the other evidence matters then."""
    for family in ("kill", "echo-twice"):
        h = History()
        add(h, 0, family, {**one(DEAD if verdict == "unknown" else {}), "bit": bit})
        assert h.judge(FaultEffect(), nemesis=[family]).verdict == verdict


def test_why_nothing_bit_is_told_in_the_words_of_its_family() -> None:
    h = History()
    add(h, 0, "echo-twice", {"repeated": 0, "bit": False, "idle": "nobody asked it for anything"})
    result = h.judge(FaultEffect(), nemesis=["echo-twice"])
    assert mentions(result.why, "echo-twice", "1 had no effect", "nobody asked")
    assert result.anomalies[0].explanation.endswith("(evidence: repeated: 0)")


@pytest.mark.parametrize(("is_slow", "hidden"), [(True, 1), (False, 0)])
def test_a_fault_hides_others_from_the_beginning_of_its_injection(is_slow: bool, hidden: int) -> None:
    h = History()
    start = {"phase": "start", "targets": ["n1"], "detail": {}, "takes": ["life"], "needs": ["life"]}
    stop = {"phase": "stop", "targets": ["n1"]}
    h.nemesis("upgrade", {"fault": 0, **start})
    h.nemesis("upgrade", {"fault": 0, **stop, "evidence": {"bit": False}})
    h.nemesis("kill", {"fault": 1, **start, **({"since": 0} if is_slow else {})})
    h.nemesis("kill", {"fault": 1, **stop, "evidence": {"bit": True}})
    assert h.judge(FaultEffect()).coverage["families"]["upgrade"]["hidden"] == hidden


@pytest.mark.parametrize(("needs", "hidden"), [(["ears", "life"], 1), (["ears"], 0), ([], 0)])
def test_a_fault_is_hidden_by_what_takes_from_its_targets_what_it_needs(
    needs: list[str], hidden: int
) -> None:
    h = History()
    start = {"phase": "start", "targets": ["n1"], "detail": {}}
    stop = {"phase": "stop", "targets": ["n1"]}
    h.nemesis("flood", {"fault": 0, **start, "takes": ["life", "warmth"], "needs": []})
    h.nemesis("echo-twice", {"fault": 1, **start, "takes": [], "needs": needs})
    h.nemesis("echo-twice", {"fault": 1, **stop, "evidence": {"bit": False}})
    h.nemesis("flood", {"fault": 0, **stop, "evidence": {"bit": True}})
    row = h.judge(FaultEffect()).coverage["families"]["echo-twice"]
    assert (row["hidden"], row["did_not_bite"]) == (hidden, 1 - hidden)


# --- runs ---------------------------------------------------------------------------------------------------


def test_planned_without_faults() -> None:
    result = History().judge(FaultEffect(), nemesis=[])
    assert (result.verdict, result.why) == ("valid", "no faults were planned")


def test_every_planned_family_must_bite() -> None:
    h = History()
    add(h, 0, "partition", {"refused": {"n0>n1": 3}})
    assert h.judge(FaultEffect(), nemesis=["partition"]).verdict == "valid"
    result = h.judge(FaultEffect(), nemesis=["partition", "kill"])
    assert result.verdict == "unknown"
    assert mentions(result.why, "kill", "none was injected", "`time_limit`", "`interval`")


def test_unfired_is_told_from_not_bitten() -> None:
    h = History()
    h.nemesis("kill", {"fault": 0, "phase": "unfired"})
    result = h.judge(FaultEffect(), nemesis=["kill"])
    assert mentions(result.why, "kill", "1 never triggered")
    assert result.anomalies == []


def test_a_partition_of_nodes_that_never_speak_says_so() -> None:
    h = History()
    add(h, 0, "partition", {"refused": {"n0>n1": 0}})
    why = h.judge(FaultEffect(), nemesis=["partition"]).why
    assert mentions(why, "partition", "no messages", "--interval", "--recovery-s")


@pytest.mark.parametrize(("missed", "verdict"), [(2, "valid"), (3, "unknown")])
def test_at_most_half_may_miss(missed: int, verdict: str) -> None:
    h = History()
    for i in range(2 + missed):
        add(h, i, "link", {"altered": {"n0>n1": 1 if i < 2 else 0}})
    result = h.judge(FaultEffect(), nemesis=["link"])
    assert result.verdict == verdict
    assert len(result.anomalies) == missed


@pytest.mark.parametrize(
    ("shape", "hits", "verdict"), [("stutter", 1, "valid"), ("stutter", 0, "unknown"), ("one", 1, "unknown")]
)
def test_the_short_pauses_of_a_stutter_may_miss(shape: str, hits: int, verdict: str) -> None:
    h = History()
    for i in range(4):
        add(h, i, "pause", {"bit": i >= 4 - hits}, {"shape": shape})
    assert h.judge(FaultEffect(), nemesis=["pause"]).verdict == verdict


@pytest.mark.parametrize(("series", "verdict"), [(2, "valid"), (3, "unknown")])
def test_the_full_pause_of_a_stutter_counts(series: int, verdict: str) -> None:
    h = History()
    for i in range(4 * series):
        add(h, i, "pause", {"bit": i == 3}, {"shape": "stutter"})
    assert h.judge(FaultEffect(), nemesis=["pause"]).verdict == verdict


@pytest.mark.parametrize(
    ("shape", "offsets", "hit", "verdict"),
    [
        ("strobe", [5, 5, 5, 5], True, "valid"),
        ("strobe", [5, 5, 5, 5], False, "unknown"),
        ("strobe", [5, 5, 7, 7], True, "unknown"),
        ("jump", [5, 5, 5, 5], True, "unknown"),
    ],
)
def test_an_unseen_strobe_is_one_miss(shape: str, offsets: list[int], hit: bool, verdict: str) -> None:
    h = History()
    for i, offset in enumerate(offsets):
        add(h, i, "clock", {"bit": False}, {"shape": shape, "offset_ns": offset})
    add(h, len(offsets), "clock", {"bit": hit}, {"shape": "drift"})
    assert h.judge(FaultEffect(), nemesis=["clock"]).verdict == verdict


def test_a_start_is_no_evidence() -> None:
    h = History()
    evidence = {"refused": {"n0>n1": 3}}
    value = {"fault": 0, "phase": "start", "targets": [], "detail": {}, "evidence": evidence}
    h.nemesis("partition", value)
    assert h.judge(FaultEffect(), nemesis=["partition"]).verdict == "unknown"
    h.nemesis("partition", {"fault": 0, "phase": "stop", "targets": [], "evidence": evidence})
    assert h.judge(FaultEffect(), nemesis=["partition"]).verdict == "valid"


@pytest.mark.parametrize(
    "value", [None, 3, {"fault": "0", "phase": "start"}, {"phase": "start"}, {"fault": 1}]
)
def test_ops_of_other_nemeses_are_not_ours(value: Any) -> None:
    h = History()
    h.nemesis("partition", value)
    assert h.judge(FaultEffect()).coverage["faults"] == 0


def overlap(killed: list[str], clocks: list[str], *, bit: bool = True) -> History:
    """Return a history with a clock fault while a node is killed, and two more after that."""
    h = History()
    h.nemesis("kill", {"fault": 0, "phase": "start", "targets": killed, "detail": {}})
    h.nemesis("clock", {"fault": 1, "phase": "start", "targets": clocks, "detail": {"offset_ns": 9}})
    h.nemesis("clock", {"fault": 1, "phase": "stop", "targets": clocks, "evidence": {"nodes": {}}})
    state = DEAD if bit else {**DEAD, "up": True}
    h.nemesis("kill", {"fault": 0, "phase": "stop", "targets": killed, "evidence": one(state)})
    add(h, 2, "clock", {"nodes": {"n1": {"offset_ns": 7, "offset_ns_before": 0}}})
    h.nemesis("clock", {"fault": 3, "phase": "start", "targets": clocks, "detail": {"offset_ns": 9}})
    h.nemesis("clock", {"fault": 3, "phase": "stop", "targets": clocks, "evidence": {"nodes": {}}})
    return h


def clocks_of(h: History) -> dict[str, int]:
    row: dict[str, int] = h.judge(FaultEffect(), nemesis=["clock"]).coverage["families"]["clock"]
    return {name: count for name, count in row.items() if count}


def test_what_another_fault_hides_is_no_miss() -> None:
    """The second fault without an effect is not hidden by another one."""
    assert clocks_of(overlap(["n1", "n2"], ["n1"])) == {"bit": 1, "hidden": 1, "did_not_bite": 1}


def test_what_hides_covers_every_node_and_has_bitten() -> None:
    assert clocks_of(overlap(["n1"], ["n1", "n2"])) == {"bit": 1, "did_not_bite": 2}
    assert clocks_of(overlap(["n1"], ["n1"], bit=False)) == {"bit": 1, "did_not_bite": 2}


def test_a_family_of_which_all_was_hidden_has_shown_nothing() -> None:
    h = History()
    h.nemesis("kill", {"fault": 0, "phase": "start", "targets": ["n1"], "detail": {}})
    add(h, 1, "clock", {"nodes": {}})
    h.nemesis("kill", {"fault": 0, "phase": "stop", "targets": ["n1"], "evidence": one(DEAD)})
    result = h.judge(FaultEffect(), nemesis=["clock", "kill"])
    assert result.verdict == "unknown"
    assert "no clock fault" in result.why


@pytest.mark.parametrize(
    ("killed", "any_fault", "verdict"),
    [(True, True, "valid"), (True, False, "unknown"), (False, True, "unknown")],
)
def test_one_effective_fault_can_be_enough(killed: bool, any_fault: bool, verdict: str) -> None:
    h = History()
    for number, (family, bit) in enumerate([("kill", killed), ("pause", False)]):
        h.nemesis(family, {"fault": number, "phase": "start", "targets": ["n1"]})
        h.nemesis(family, {"fault": number, "phase": "stop", "targets": ["n1"], "evidence": {"bit": bit}})
    assert h.judge(FaultEffect(), any_fault=any_fault).verdict == verdict


@pytest.mark.parametrize(
    ("unrestored", "has_permanent_fault", "warns"),
    [
        ([True], False, True),
        ([False, True], False, True),
        ([True, False], False, False),
        ([True], True, True),
    ],
)
def test_a_cluster_that_ends_with_another_size_gets_a_warning(unrestored, has_permanent_fault, warns):
    h = History()
    for number, has_failed in enumerate(unrestored):
        h.nemesis("membership", {"fault": number, "phase": "start", "targets": ["n1"]})
        evidence = {"bit": True, "unrestored": has_failed}
        h.nemesis("membership", {"fault": number, "phase": "stop", "evidence": evidence})
    if has_permanent_fault:
        h.nemesis("kill", {"fault": 9, "phase": "start", "targets": ["n2"], "permanent": True})
    result = h.judge(FaultEffect())
    assert result.verdict == "valid"
    assert (result.reason == UNRESTORED) == warns
