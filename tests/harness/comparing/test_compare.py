"""``splitbrain compare``: right about builds that are worse, better and equal."""

from __future__ import annotations

import json
import re
from pathlib import Path

import numpy as np
import pytest

from tests.command_line import refused
from tests.harness.comparing.fake_campaigns import campaign, run
from tests.text import mentions

STORE = Path("store")


def noisy(random, factor=1.0, count=14, first=0, **fields):
    """Return runs of a system whose latency differs from run to run by a third."""
    return [
        run(
            n,
            seed=first + n,
            latency_ms=factor * float(random.lognormal(1.5, 0.3)),
            gap_ms=float(random.lognormal(6, 0.5)),
            max_recovery_s=float(random.lognormal(-1, 0.5)),
            **fields,
        )
        for n in range(count)
    ]


def answers(called):
    found = json.loads(called.out)
    return found, {answer["name"]: answer for answer in found["answers"]}


def test_a_slower_build_is_worse(call) -> None:
    random = np.random.default_rng(7)
    campaign(STORE, "main", noisy(random))
    campaign(STORE, "branch", noisy(random, 2.0))
    told = call("compare", "main", "branch", "--report", "page.html")
    assert told.code == 1
    assert mentions(told.out, "branch is worse", "median latency")
    assert "14 pairs" in told.out
    assert "branch is worse" in Path("page.html").read_text()
    found, by_name = answers(call("compare", "main", "branch", "--json"))
    assert (found["verdict"], found["pairs"]) == ("worse", 14)
    latency = by_name["latency_p50"]
    assert latency["outcome"] == "worse"
    assert latency["low"] < 1.0 < latency["high"]
    assert latency["chance"] < 0.01
    assert call("compare", "branch", "main").code == 0
    assert call("compare", "main", "branch", "--tolerance", "400").code == 0


def test_a_build_that_loses_data_is_worse(call) -> None:
    random = np.random.default_rng(8)
    campaign(STORE, "main", noisy(random))
    campaign(STORE, "branch", noisy(random, verdict="invalid", sign="set-full:lost"))
    told = call("compare", "main", "branch")
    assert told.code == 1
    assert re.search(r"failed: 14 of 14.* 0 of 14", told.out)


@pytest.mark.nightly
@pytest.mark.parametrize(("losing", "code"), [(0, 0), (3, 2), (14, 1)])
def test_an_old_failure_hides_no_new_one(call, losing, code) -> None:
    for name, lost in (("main", 0), ("branch", losing)):
        signs = (["set-full:unexpected", *["set-full:lost"] * (n < lost)] for n in range(14))
        campaign(STORE, name, [run(n, verdict="invalid", anomalies=one) for n, one in enumerate(signs)])
    told = call("compare", "main", "branch")
    assert (told.code, "new violation" in told.out) == (code, bool(losing))


def test_a_rare_new_violation_leads_the_comparison_with_the_counts_of_its_campaign(call) -> None:
    lost = {"verdict": "invalid", "anomalies": ["set-full:unexpected", "set-full:lost"]}
    campaign(STORE, "main", [run(n) for n in range(14)])
    branch = campaign(STORE, "branch", [run(n, **lost) if n in (3, 4) else run(n) for n in range(14)])
    (branch / "runs/3/report.html").write_text("")
    told = call("compare", "main", "branch", "--report", "page.html")
    assert told.code == 2
    assert mentions(told.out.splitlines()[0], "branch has 2 new", "safety", "2 of 14")
    header, *cards = Path("page.html").read_text().partition("Metrics")[0].split("<article")
    assert "new violations of safety" in header
    assert [mentions(card, "2 of 14 runs", f"{branch}/runs/3/report.html") for card in cards] == [True] * 2


def test_only_measured_costs_are_compared(call) -> None:
    for name, cpu_ns in (("main", 10**9), ("branch", 2 * 10**9)):
        world = {"delivered": 7, "direct": True, "costs": {"cpu_ns": cpu_ns, "packets": 500}}
        campaign(STORE, name, [run(n, summary={"world": world}) for n in range(14)])
    _, by_name = answers(call("compare", "main", "branch", "--json"))
    assert (by_name["cpu"]["outcome"], by_name["packets"]["outcome"]) == ("worse", "same")
    assert by_name.keys().isdisjoint(("messages", "syncs"))


@pytest.mark.nightly
def test_equal_builds_are_not_worse_in_twenty_repetitions(call) -> None:
    random = np.random.default_rng(9)
    for n in range(20):
        campaign(STORE, f"a{n}", noisy(random))
        campaign(STORE, f"b{n}", noisy(random, first=100 * (n % 2)))  # in pairs, and with other seeds
    assert [call("compare", f"a{n}", f"b{n}").code for n in range(20)] == [0] * 20


def test_the_same_runs_are_the_same(call) -> None:
    random = np.random.default_rng(11)
    campaign(STORE, "main", noisy(random))
    found, by_name = answers(call("compare", "main", "main", "--json"))
    assert found["verdict"] == "not worse"
    assert {answer["outcome"] for answer in by_name.values()} == {"same"}


def test_one_run_tells_how_many_more_would(call) -> None:
    campaign(STORE, "main", [run(0)])
    campaign(STORE, "branch", [run(0, latency_ms=50)])
    told = call("compare", "main", "branch")
    assert told.code == 2
    assert "11 more runs" in told.out


def test_few_runs_tell_nothing(call) -> None:
    campaign(STORE, "main", [run(n) for n in range(4)])
    campaign(STORE, "branch", [run(n, latency_ms=50) for n in range(4)])
    told = call("compare", "main", "branch")
    assert told.code == 2
    assert "Too few runs" in told.out
    assert "more runs" in told.out


def test_a_large_difference_that_is_undecided_does_not_pass(call) -> None:
    campaign(STORE, "main", [run(n, max_recovery_s=0.1) for n in range(12)])
    campaign(STORE, "branch", [run(n, max_recovery_s=2 + n / 10 if n < 7 else None) for n in range(12)])
    told = call("compare", "main", "branch")
    assert told.code == 2
    assert mentions(told.out.splitlines()[0], "looks worse", "recovery")


def traffic(factor: float, *, is_counted: bool = True):
    """Return runs with this much traffic. Older releases stored only the number of delivered messages."""
    runs = []
    for n in range(16):
        sent = round(factor * (1000 + n))
        costs = (
            {"costs": {"ns": 10**10, "messages": sent, "bytes": 80 * sent, "syncs": 200}}
            if is_counted
            else {}
        )
        runs.append(run(n, summary={"world": {"delivered": sent + 200, **costs}}))
    return runs


def test_more_traffic_is_worse_unless_its_tolerance_allows_it(call) -> None:
    campaign(STORE, "main", traffic(1))
    campaign(STORE, "branch", traffic(4.6))
    _, by_name = answers(call("compare", "main", "branch", "--json"))
    assert [by_name[name]["outcome"] for name in ("messages", "bytes", "syncs")] == ["worse", "worse", "same"]
    assert by_name["messages"]["change"] == pytest.approx(3.6, abs=0.01)
    assert (by_name["syncs"]["tolerance"], by_name["latency_p99"]["tolerance"]) == (0.1, 0.25)
    assert call("compare", "main", "branch", "--tolerance", "messages=400").code == 1
    assert (
        call("compare", "main", "branch", "--tolerance", "messages=400", "--tolerance", "bytes=400").code == 0
    )
    refused(call("compare", "main", "branch", "--tolerance", "mesages=5"), "--tolerance", "'messages'")


def test_traffic_is_compared_with_that_of_an_older_release(call) -> None:
    campaign(STORE, "old", traffic(1, is_counted=False))
    campaign(STORE, "same", traffic(1))
    campaign(STORE, "more", traffic(4.6))
    assert [call("compare", "old", name).code for name in ("same", "more")] == [0, 1]


def test_simulated_runs_record_their_costs_and_outages(call) -> None:
    Path("c.yaml").write_text(
        """
        name: costs
        baseline: false
        seeds: [1]
        defaults:
          nodes: 3
          time_limit: 5
          rate: 40
          faults:
            - {start_ms: 1000, stop_ms: 2000, family: kill, shape: leader, target: leader}
            - {start_ms: 3000, stop_ms: 3500, family: kill, shape: all, target: all}
        """
    )
    assert call("run", "c.yaml", "--jobs", "1").code == 0
    _, by_name = answers(call("compare", "costs", "costs", "--json"))
    values = {name: answer["first"] for name, answer in by_name.items()}
    assert 0.1 < values["failover"] < 1
    assert 0.1 < values["quorum_recovery"] < 1
    assert values["idle_messages"] == pytest.approx(80, rel=0.1)  # two heartbeats and replies every 50 ms
    assert 0.5 < values["syncs"] < 3 < values["messages"] < values["bytes"] / 20


def test_two_cells_of_one_campaign(call) -> None:
    random = np.random.default_rng(10)
    runs = noisy(random, count=12, cell=1) + [run(12 + n, cell=2, seed=n, latency_ms=40.0) for n in range(12)]
    campaign(STORE, "both", runs, bin=lambda made: "./a" if made.cell == 1 else "./b", nodes=3)
    told = call("compare", "both:bin=./a", "both:bin=./b")
    assert told.code == 1
    assert told.out.startswith("bin=./b is worse")
    refused(call("compare", "both:bin=./c", "both"), "no run has bin=", "./b")
    refused(call("compare", "both:colour=red", "both"), "no field 'colour'")


def test_only_runs_of_one_kind_are_compared(call) -> None:
    sets, registers = ([run(n, workload=name) for n in range(12)] for name in ("g-set", "register"))
    slow = [run(20 + n, seed=n + 1, workload="queue", latency_ms=900) for n in range(12)]
    campaign(STORE, "main", [*sets, *((made, results) for made, results in _moved(registers))])
    campaign(STORE, "branch", [*sets, *slow])
    told = call("compare", "main", "branch")
    assert told.code == 0
    assert "24 runs excluded" in told.out
    campaign(STORE, "other", [*slow, *_moved(registers)])
    campaign(STORE, "third", sets)
    refused(call("compare", "other", "third"), "in common")


def _moved(runs):
    for made, results in runs:
        made.number += 100
        made.folder = f"runs/{made.number}"
        yield made, results


@pytest.mark.parametrize("name", ["nothing", "store/main/20261122T174500Z-1/runs/0"])
def test_an_argument_that_is_not_a_campaign_is_rejected(call, name) -> None:
    campaign(STORE, "main", [run(0)])
    refused(call("compare", "main", name), "expected")
