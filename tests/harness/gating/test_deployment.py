"""The gate's question "Can it be deployed?", on a small protocol and, nightly, on the reference protocols."""

from __future__ import annotations

import shutil
import time
from pathlib import Path

import pytest

from harness.gating.answers import Answer
from harness.gating.simulated.inquiry import Inquiry
from harness.gating.simulated.upgrades import deployment, process_upgrades, simulated_upgrades
from harness.planning.spec import RunSpec
from splitbrain_loader.names import ROOT
from tests.sample_size import sized
from tests.text import mentions

PROTOCOL = """\
import msgspec
from splitbrain import *

class Config(msgspec.Struct):
    pass

class Ping(Message, frozen=True, tag="ping"):
    note: bytes
    commit: int = 0

class Rare(Message, frozen=True, tag="rare"):
    term: int

class Saved(Record, frozen=True, tag="saved"):
    state: bytes

class Core:
    def __init__(self, name, names, config):
        self.peers = [peer for peer in names if peer != name]

    def handle(self, event, now):
        if isinstance(event, Request):
            pings = [Send(peer, Ping(b"v1", 5)) for peer in self.peers]
            return [*pings, Reply(event.client, event.msg_id, {**event.body, "type": "echo_ok"})]
        if isinstance(event, Start):
            assert all(record.state == b"state 1" for record in event.recovered)
            return [Persist(1, (Saved(b"state 1"),))]
        return []

SYSTEM = System("pings", builder("pings", Core, Config, {}), Ping | Rare, Saved, frozenset({"echo"}))
"""
NEWS = (
    "class Core",
    'class News(Message, frozen=True, tag="news"):\n    pass\n\nclass Core',
    "Ping | Rare",
    "Ping | Rare | News",
)
CRASH = ("assert all(", "assert not any(")


def edited(text: str, edits: tuple[str, ...]) -> str:
    for before, after in zip(edits[::2], edits[1::2], strict=True):
        assert before in text
        text = text.replace(before, after)
    return text


def ask(
    directory: Path, system: str, *, host_changed: bool = False, seconds: float = 600, shared=(), **fields
) -> Answer:
    until = time.monotonic() + seconds
    spec = RunSpec(system=system, **fields)
    inquiry = Inquiry(spec, str(directory / "old"), 1, 1, directory / "runs", until, print, shared=shared)
    return deployment.answer(inquiry, host_changed=host_changed)


@pytest.fixture
def deploy(tmp_path, monkeypatch):
    for name, runs in (("ENOUGH", 20), ("ENOUGH_WITH_BREAK", 20), ("SHORT_RUN_ROUNDS", 2)):
        monkeypatch.setattr(simulated_upgrades, name, runs)

    def answer(*edits: str, old: tuple[str, ...] = (), **arguments) -> Answer:
        for name, changes in (("old", old), ("new", edits)):
            (tmp_path / name).mkdir()
            (tmp_path / name / "pings.py").write_text(edited(PROTOCOL, changes))
        # measuring the recovery time is a third of the work, so the small sample does it only for a broken base
        recovery_s = None if old else sized(0.2, None)
        return ask(tmp_path, str(tmp_path / "new" / "pings.py"), recovery_s=recovery_s, **arguments)

    return answer


def keys(answer: Answer) -> list[tuple[str, str]]:
    return [(found.level, found.key) for found in answer.findings]


def test_an_optional_field_passes_even_if_the_time_is_up(deploy):
    answer = deploy("commit: int = 0", "commit: int = 0\n    load: int = 3", seconds=0)
    assert (answer.verdict, answer.findings) == ("valid", [])


def test_a_break_in_a_message_that_no_run_sends_is_reported_with_its_line(deploy):
    [found] = deploy("term: int", "term: str").findings
    assert (found.level, found.key, found.run) == ("failure", "message:rare.term", "")
    [place] = found.places
    assert Path(place.file).read_text().splitlines()[place.first - 1] == "    term: str"


@pytest.mark.nightly
def test_a_break_that_both_the_types_and_a_run_show_is_one_finding(deploy):
    [found] = deploy("commit: int", "decided: int").findings
    assert found.key == "message:ping.commit"
    assert (Path(found.run) / "report.html").is_file()


@pytest.mark.nightly
def test_a_new_message_is_a_warning_until_it_is_sent(deploy):
    answer = deploy(*NEWS)
    assert (answer.verdict, keys(answer)) == ("valid", [("warning", "message:news")])


@pytest.mark.nightly
def test_a_new_message_that_reaches_the_base_is_a_failure(deploy):
    assert keys(deploy(*NEWS, 'Ping(b"v1", 5)', "News()")) == [("failure", "message:news")]


@pytest.mark.nightly
def test_a_break_inside_bytes_is_found_by_a_run(deploy):
    assert keys(deploy("state 1", "state 2")) == [("failure", deployment.MIXED_VERSIONS_KEY)]


@pytest.mark.nightly
def test_the_consequences_of_a_break_are_no_further_findings(deploy):
    assert keys(deploy('tag="saved"', 'tag="kept"')) == [("failure", "record:saved")]


@pytest.mark.nightly
def test_a_failure_of_the_new_version_alone_cannot_be_accepted(deploy):
    [found] = deploy(*CRASH).findings
    assert (found.level, found.key) == ("failure", "")
    assert mentions(found.text, "new version")


@pytest.mark.nightly
def test_a_failure_that_the_base_has_is_a_warning(deploy):
    answer = deploy(*CRASH, old=CRASH)
    assert set(keys(answer)) == {("warning", "")}
    assert answer.verdict != "invalid"


@pytest.mark.nightly
def test_a_base_that_uses_a_changed_file_does_not_excuse_a_failed_upgrade(deploy):
    answer = deploy(*CRASH, old=CRASH, shared=["limits.json"])
    assert answer.verdict == "unknown"
    assert "limits.json" in answer.undecided


@pytest.mark.nightly
def test_runs_in_which_nothing_succeeds_decide_nothing(deploy):
    silent = ("return [*pings, Reply(", "return pings or [Reply(")
    assert deploy(*silent, old=silent).verdict == "unknown"


def test_a_change_to_the_host_is_undecided_without_real_nodes(deploy):
    assert deploy(host_changed=True).verdict == "unknown"


def with_base(directory: Path, edits: dict[str, tuple[str, ...]]) -> Path:
    """Make a base that differs from the working tree by ``edits``."""
    for package in ("nodes", "fleet"):
        shutil.copytree(ROOT / package, directory / "old" / package)
    for name, changes in edits.items():
        (directory / "old" / name).write_text(edited((ROOT / name).read_text(), changes))
    return directory


@pytest.mark.nightly
@pytest.mark.parametrize(
    ("edits", "expected"),
    [
        ({}, []),
        ({"nodes/tcp/seal.py": ("\nVERSION = ", "\nVERSION = 1 + ")}, [f"host:{process_upgrades.LINKS}"]),
        ({"nodes/wal_files.py": ("zlib.crc32", "zlib.adler32")}, [f"host:{process_upgrades.DATA}"]),
    ],
)
def test_real_nodes_show_a_break_in_the_host(tmp_path, edits, expected):
    answer = ask(with_base(tmp_path, edits), "raft", host_changed=True, seconds=10)
    assert ([found.key for found in answer.findings], answer.undecided) == (expected, "")


@pytest.mark.nightly
def test_a_change_to_the_contents_of_rafts_snapshots_is_found(tmp_path):
    swapped = (
        *("(*machine.figures, sessions.now)", "(sessions.now, *machine.figures)"),
        *("*figures, now =", "now, *figures ="),
    )
    answer = ask(with_base(tmp_path, {"nodes/raft/snapshots.py": swapped}), "raft", seconds=10)
    assert keys(answer) == [("failure", deployment.MIXED_VERSIONS_KEY)]
