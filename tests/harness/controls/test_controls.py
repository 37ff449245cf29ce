"""The rules of the controls, on made-up observations. The nightly step ``controls`` runs the servers."""

from __future__ import annotations

import pytest

from tests.harness.controls import manual
from tests.harness.controls.cells import CELLS, Outcome
from tests.harness.controls.compare import Claim, Result, compare
from tests.harness.controls.mechanisms import (
    CLOCK,
    DAMAGE,
    DISK_ERROR,
    OFFSET_S,
    PARTITION,
    PAUSE,
    POWER_LOSS,
    Observation,
    Sign,
    UnobservedError,
)
from tests.harness.controls.servers import SERVERS

SERVER = {server.name: server for server in SERVERS}
ALWAYS = range(12)
AROUND_FAULT = (0, 1, 2, 3, 9, 10, 11)


def answered(lasting, new, other_port=()):
    connections = ((1, True, lasting), (1, False, new), (2, True, other_port))
    answers = [
        {"time": time, "port": port, "is_lasting": is_lasting}
        for port, is_lasting, times in connections
        for time in times
    ]
    return Observation(sorted(answers, key=lambda answer: answer["time"]), "")


def reported(name, *values):
    return Observation([{"time": time, "port": 1, name: value} for time, value in enumerate(values)], "")


def told_and_logged(*minutes):
    log = "".join(
        f"[7] 2030/01/01 10:{minute:02}:00.5 [DBG] Client connection created\n" for minute in minutes
    )
    return reported("clock", 50, 51 + OFFSET_S, 52)._replace(log=log)


def restarted(stored, line):
    return Observation([{"time": time, "stored": stored} for time in AROUND_FAULT], line, failures=[4])


def restarted_at_once(line):
    """The longest silence precedes the first write, and the server has twice as many writes in the end."""
    counts = {0: 0, 5: 20, 6: 40, 7: 40, 8: 80}
    answers = [{"time": time, "stored": stored} for time, stored in counts.items()]
    return Observation(answers, line, failures=[1, 6.5, 9])


def logged(line):
    return Observation([], f"starting\n{line}\nready\n")


@pytest.mark.parametrize(
    ("took_effect", "is_shown", "is_reachable", "expected"),
    [
        (True, True, True, Result.FELT),
        (True, True, False, Result.FELT),
        (True, False, True, Result.DISAGREES),
        (True, False, False, Result.DISAGREES),
        (False, True, True, Result.DISAGREES),
        (False, True, False, Result.DISAGREES),
        (False, False, True, Result.UNPROVEN),
        (False, False, False, Result.OUT_OF_REACH),
        (False, None, True, Result.UNPROVEN),
        (False, None, False, Result.OUT_OF_REACH),
    ],
)
def test_a_claim_must_match_the_sign(took_effect, is_shown, is_reachable, expected):
    sign = None if is_shown is None else Sign(is_shown, "")
    assert compare(Claim(took_effect, ""), sign, is_reachable=is_reachable) is expected


@pytest.mark.parametrize(
    ("mechanism", "server", "felt", "missed"),
    [
        (PAUSE, "postgresql", answered(AROUND_FAULT, AROUND_FAULT), answered(ALWAYS, AROUND_FAULT)),
        (PAUSE, "postgresql", answered(AROUND_FAULT, AROUND_FAULT), answered(AROUND_FAULT, ALWAYS)),
        (PAUSE, "redis", answered(*[AROUND_FAULT] * 3), answered(AROUND_FAULT, AROUND_FAULT, ALWAYS)),
        (PARTITION, "etcd", reported("sees_peers", True, False), reported("sees_peers", False, True)),
        (POWER_LOSS, "redis", reported("stored", 1, 9, 4), reported("stored", 1, 9, 4, 9)),
        (POWER_LOSS, "mongodb", logged("Detected unclean shutdown"), logged("clean shutdown")),
        (DISK_ERROR, "redis", logged("write: Read-only file system"), logged("a read-only replica")),
        (DAMAGE, "etcd", logged("wal: crc mismatch"), logged("wal: opened")),
        (DAMAGE, "mariadb", reported("stored", 9, 4), reported("stored", 9, 9)),
        (DAMAGE, "beanstalkd", reported("stored", 9, 4), reported("stored", 9, 9)),
        (DAMAGE, "nats", restarted(40, "Restored 20 messages"), restarted(40, "Restored 39 messages")),
        (
            DAMAGE,
            "nats",
            restarted_at_once("Restored 20 messages"),
            restarted_at_once("Restored 39 messages"),
        ),
        (CLOCK, "nats", told_and_logged(0, 5, 0), told_and_logged(0, 0, 1)),
        (CLOCK, "redis", reported("clock", 50, 51 + OFFSET_S, 52), reported("clock", 50, 55, 52)),
    ],
)
def test_a_rule_tells_a_felt_fault_from_a_missed_one(mechanism, server, felt, missed):
    assert mechanism.sign(SERVER[server], felt).is_shown
    assert not mechanism.sign(SERVER[server], missed).is_shown


@pytest.mark.parametrize(
    ("mechanism", "observation"),
    [
        (PAUSE, answered((), AROUND_FAULT)),
        (PAUSE, answered((9, 10), AROUND_FAULT)),
        (PARTITION, reported("sees_peers", False, False)),
        (POWER_LOSS, reported("stored", 0, 0)),
        (PAUSE, answered(range(4), range(4))._replace(last_silence_s=6)),
        (POWER_LOSS, reported("stored", 1, 9)._replace(last_silence_s=6)),
        (POWER_LOSS, restarted(40, "")),
        (CLOCK, reported("stored", 1)),
    ],
)
def test_a_poor_observation_proves_nothing(mechanism, observation):
    with pytest.raises(UnobservedError):
        mechanism.sign(SERVER["etcd"], observation)


def test_the_results_replace_only_the_table_in_the_manual(tmp_path):
    cells = {cell.name: cell for cell in CELLS}
    results = {"etcd/docker/kill": Result.DISAGREES, "etcd/docker/power-loss": Result.OUT_OF_REACH}
    table = manual.markdown({cells[name]: Outcome(result, "") for name, result in results.items()})
    header, _, row = ([text.strip() for text in line.split("|")] for line in table.splitlines())
    texts = dict(zip(header, row, strict=True))
    assert (texts["Server"], texts["Kill"], texts["Pause"]) == ("etcd", "**Disagrees**", "")
    assert "FUSE" in texts["Power loss"]

    page = tmp_path / "systems.md"
    page.write_text(f"before\n{manual.BEGIN}old\n{manual.END}after\n")
    manual.write(table, page)
    assert page.read_text() == f"before\n{manual.BEGIN}{table}\n{manual.END}after\n"
