"""The proof of service, on handwritten records: 10 s of requests, and then the attempts of the probe."""

import pytest

from checkers.history import NEMESIS, Op
from checkers.liveness.progress import Progress
from tests.checkers.histories import types
from tests.checkers.liveness.fault_events import NODES, REJECTED, TIMEOUT, fault, nemesis
from tests.checkers.liveness.service_histories import down, history, restarted, run
from tests.checkers.traces import MS
from tests.text import mentions

CONFLICT = [30, "locked"]


def attempts(node, error=None, *, step=0, until=11_500, duty="serve", f="write", key=None):
    """Return one success at 10.1 s, or failures from then on."""
    value = {"step": step, "f": f, "kind": "writes", "duty": duty, "failing_key": key}
    return [
        Op(-1, (ms + 1) * MS, NEMESIS, "info", "probe", key or 0, {**value, "sent": ms * MS}, node, error)
        for ms in (range(10_100, until, 125) if error else [10_100])
    ]


def everywhere(error=None, **more):
    return [op for node in NODES for op in attempts(node, error, **more)]


def checked(probes, *events, outcome=down(0, 0), faults=(), **options):  # noqa: B008
    return run(Progress(), history(outcome, [*faults, *probes], NODES), *events, **options)


def with_n2(error, **more):
    return checked([*attempts("n0"), *attempts("n1"), *attempts("n2", error, **more)])


def test_conflicts_are_service_only_while_there_are_rivals():
    contended = down(2000, error=CONFLICT)
    assert checked(everywhere(), outcome=contended).verdict == "valid"
    (anomaly,) = checked(everywhere(CONFLICT), outcome=contended).anomalies
    assert (anomaly.type, anomaly.data["requests"], anomaly.data["error"]) == (
        "quorum-unavailable",
        "writes",
        "30: locked",
    )


def test_a_record_without_the_probe_keeps_its_verdict():
    assert checked([], outcome=down(2000, error=CONFLICT)).verdict == "valid"


def test_a_probe_that_ends_within_the_allowance_proves_nothing():
    assert checked(everywhere(REJECTED, until=11_000)).verdict == "unknown"


def test_a_step_that_is_served_at_last_is_proof_of_service():
    served = everywhere()
    for op in served:
        op.time += 1000 * MS
    assert checked([*everywhere(REJECTED, until=11_000), *served]).verdict == "valid"


@pytest.mark.parametrize(
    ("duty", "error", "verdict"),
    [
        ("serve", REJECTED, "invalid"),
        ("respond", REJECTED, "valid"),
        ("respond", TIMEOUT, "invalid"),
        ("unknown", REJECTED, "unknown"),
        ("unknown", TIMEOUT, "invalid"),
        ("none", TIMEOUT, "valid"),
    ],
)
def test_what_a_node_owes_while_others_serve(duty, error, verdict):
    result = with_n2(error, duty=duty)
    assert result.verdict == verdict
    assert [anomaly.data["node"] for anomaly in result.anomalies] == ["n2"] * (verdict == "invalid")


@pytest.mark.parametrize(("error", "verdict"), [(REJECTED, "valid"), ([22, "differs"], "invalid")])
def test_a_backup_may_not_deny_the_value_that_it_has_accepted(error, verdict):
    assert with_n2(error, duty="respond", f="cas").verdict == verdict


def test_a_node_that_may_be_a_backup_is_named_with_the_promise():
    assert mentions(with_n2(REJECTED, duty="unknown").why, "n2", "followers_reject")


@pytest.mark.parametrize("duty", ["respond", "unknown", "none"])
def test_some_node_must_serve(duty):
    assert types(checked(everywhere(REJECTED, duty=duty))) == ["quorum-unavailable"]


def test_one_key_or_operation_may_fail_alone():
    (on_key,) = checked([*everywhere(), *everywhere(REJECTED, step=1, duty="none", key=7)]).anomalies
    assert (on_key.type, on_key.data["key"]) == ("dead-key", "7")
    (of_cas,) = checked([*everywhere(), *everywhere(REJECTED, step=1, f="cas")]).anomalies
    assert of_cas.data["requests"] == "`cas` requests"


@pytest.mark.parametrize(("lost", "verdict"), [(["n2"], "invalid"), (["n1", "n2"], "valid")])
def test_only_a_quorum_owes_service(lost, verdict):
    kill = nemesis(9700, "kill", fault=0, phase="start", targets=lost, permanent=True)
    probes = [op for node in NODES if node not in lost for op in attempts(node, REJECTED)]
    assert checked(probes, faults=[kill]).verdict == verdict


def test_a_node_that_is_still_starting_gives_no_verdict():
    probes = [*attempts("n0"), *attempts("n1"), *attempts("n2", REJECTED)]
    assert checked(probes, *restarted("n2", 10_000)).verdict == "unknown"


@pytest.mark.parametrize(("until", "verdict"), [(4900, "valid"), (5500, "unknown")])
def test_no_excuse_covers_a_long_outage(until, verdict):
    """n1 has restarted, and is not ready while n0 is down."""
    outage = {"outcome": down(2000, until, error=REJECTED), "faults": fault("kill", ["n0"], 2000, until)}
    assert checked(everywhere(), *restarted("n1", 2000, until), **outage).verdict == verdict


def test_an_election_during_the_last_requests_is_no_outage():
    """Nobody asks between 2 s and 9.5 s. Without the probe, the failures that follow are all that is known."""

    def ops(probes):
        whole = history(down(9500, error=REJECTED), [*fault("kill", ["n0"], 2100, 2200), *probes], NODES)
        return [op for op in whole if op.process == NEMESIS or not 2000 * MS < op.time < 9500 * MS]

    assert run(Progress(), ops([])).verdict == "invalid"
    assert run(Progress(), ops(everywhere())).verdict == "valid"
