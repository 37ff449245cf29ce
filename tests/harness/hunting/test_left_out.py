"""The one rule for the faults that a hunt does not inject: when they keep it from passing, and when not."""

from __future__ import annotations

from pathlib import Path

import pytest

from harness.hunting.search_space.space import SearchSpace, never_generated, search_space, tried
from harness.limitations import Effect, Kind, Limitation, having
from harness.live.faults import lazyfs
from harness.planning.spec import RunSpec
from tests.harness.systems.client_files import WHOLE
from tests.text import mentions

OF_THE_NETWORK = {"partition", "link", "lose-reply"}


@pytest.fixture
def hunt(tmp_path):
    def space(declarations="", nemesis=(), **fields) -> SearchSpace:
        (file := tmp_path / "client.py").write_text(f"{WHOLE}\ncommand = ['true']\n{declarations}\n")
        return search_space(RunSpec(system=str(file), env="process", **fields), ["register"], nemesis)

    return space


@pytest.fixture
def without_fuse(monkeypatch):
    monkeypatch.setattr(lazyfs, "DEVICE", Path("/nonexistent/fuse"))


def missing(space: SearchSpace, dropped=None) -> Limitation | None:
    found = having(tried(space, [], dropped=dropped or {}).limitations, Effect.INCONCLUSIVE)
    assert [one.kind for one in found] in ([], [Kind.FAULTS_MISSING])
    return next(iter(found), None)


def advised_promise(limitation: Limitation) -> dict[str, str]:
    name, _, value = limitation.remedy.split()[-1].partition("=")
    return {name: value}


@pytest.mark.usefixtures("without_fuse")
def test_one_line_names_the_missing_faults_and_every_remedy(hunt, monkeypatch):
    monkeypatch.setattr("os.geteuid", lambda: 1000)
    space = hunt()
    found = missing(space)
    assert set(found.names) >= {*OF_THE_NETWORK, "clock", "power-loss", "disk"}
    assert mentions(found.brief, *found.names, "as root", "C compiler", "fuse", "--promise")
    assert not any(set(found.names) & set(note.names) for note in never_generated(space))


@pytest.mark.usefixtures("without_fuse")
@pytest.mark.parametrize(
    "declarations", ["", "from splitbrain import Promises\npromises = Promises(skip_faults=['pause'])"]
)
def test_the_advised_flag_leaves_out_the_missing_faults_and_no_others(hunt, declarations):
    before = hunt(declarations)
    after = hunt(declarations, promises=advised_promise(missing(before)))
    assert missing(after) is None
    assert after.faults == before.faults


def test_faults_that_nemesis_does_not_name_are_left_out_on_purpose(hunt):
    assert missing(hunt(nemesis=["kill"])) is None


def test_a_single_node_misses_no_partition(hunt):
    space = hunt(nodes=1)
    assert not {"partition", "link"} & set(missing(space).names)
    assert any("partition" in note.names and mentions(note.subject, "few") for note in never_generated(space))


@pytest.mark.needs("namespaces", "clocks", "fuse")
def test_nothing_is_missing_with_root_and_the_packages(hunt):
    space = hunt()
    assert missing(space) is None
    notes = never_generated(space)
    assert any("second-failure" in note.names and "--nemesis" in note.subject for note in notes)
    assert {"membership", "maintenance"} <= {name for note in notes for name in note.names}


@pytest.mark.needs("fuse")
def test_a_missing_package_is_named(hunt, monkeypatch):
    monkeypatch.setattr(lazyfs, "missing_programs", lambda: lazyfs.NO_FUSERMOUNT)
    found = missing(hunt())
    assert "power-loss" in found.names
    assert mentions(found.remedy, "install fuse3")


def test_a_machine_that_can_never_inject_a_fault_gets_a_note(hunt, monkeypatch):
    monkeypatch.setattr("harness.hunting.search_space.missing_faults.is_linux", lambda: False)
    space = hunt()
    assert missing(space) is None
    assert any("partition" in note.names for note in never_generated(space))


def test_a_fault_under_which_the_nodes_do_not_start_is_missing(hunt):
    found = missing(hunt(nemesis=["kill"]), {"clock": "n1 exited"})
    assert found.names == ("clock",)
    assert mentions(" ".join(found.details), "n1 exited")


def test_a_fault_that_runs_only_by_name_is_not_blamed_on_root(hunt):
    [note] = [note for note in never_generated(hunt()) if "vanish" in note.names]
    assert "--nemesis" in note.subject
    assert "root" not in note.subject


def test_a_named_fault_is_left_out_by_nemesis_and_any_other_by_a_promise(hunt):
    dropped = {"pause": "n1 exited"}
    named = missing(hunt(nemesis=["kill", "pause"]), dropped).remedy
    assert "--nemesis" in named
    assert "skip_faults" not in named
    assert "skip_faults" in missing(hunt(), dropped).remedy


HOSTED = {
    "embedded": "from splitbrain.adapters import Embedded\nclass Client(Embedded):\n"
    "    def open(self, directory): pass\n    def invoke(self, op): pass\n    def close(self): pass\n",
    "mcp": "server = 'true'\ndef invoke(op, call): pass\n",
}


@pytest.mark.needs("clocks")
@pytest.mark.parametrize("kind", HOSTED)
def test_a_system_that_our_python_hosts_gets_clock_faults(tmp_path, kind):
    (file := tmp_path / "hosted.py").write_text(HOSTED[kind])
    space = search_space(RunSpec(system=str(file), env="process"), ["register"])
    assert space.has("clock:jump")
    assert "clock" not in space.missing
