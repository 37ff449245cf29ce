"""The compiled simulator gives the same runs as its source files, and never replaces newer ones."""

from __future__ import annotations

import ast
import json
import os
import re
import shutil
import subprocess
import sys
from copy import deepcopy
from hashlib import sha256
from importlib.machinery import EXTENSION_SUFFIXES
from pathlib import Path
from runpy import run_path

import msgspec
import pytest

from harness import compiled
from harness.planning.random_streams import Stream
from harness.planning.spec import RunSpec
from harness.running.run import execute

ROOT = Path(__file__).resolve().parents[3]
FAULTS = ["partition", "link", "kill", "power-loss", "pause", "clock", "disk", "resource"]
RUNS = {
    "raft": RunSpec(nodes=3, seed=5, nemesis=FAULTS, time_limit=3.0, rate=30.0),
    "gossip": RunSpec(
        system="gossip", workload="or-set", nodes=3, seed=6, nemesis=FAULTS, time_limit=3.0, rate=30.0
    ),
}
RECORDED = {"raft": "86529d159fb7892f", "gossip": "ba5d04d289f82c40"}
"""the ``digests`` of the uncompiled simulator. Renew them only if runs are meant to change"""


def digests(folder):
    """Execute ``RUNS``, and return a hash of the history, verdicts and steps of each."""
    found = {}
    for name, spec in RUNS.items():
        outcome = execute(spec, Path(folder, name), report=False)
        history = (outcome.folder / "history.jsonl").read_bytes()
        verdicts = [(result.checker, result.verdict) for result in outcome.results]
        encoded = msgspec.msgpack.encode((history, verdicts, outcome.summary["world"]["hash"]))
        found[name] = sha256(encoded).hexdigest()[:16]
    return found


def test_runs_are_the_recorded_ones_compiled_or_not(tmp_path):
    code = (
        f"import json, harness.sim.node as node, {__name__} as test; "
        f"print(json.dumps([node.__file__, test.digests({str(tmp_path / 'pure')!r})]))"
    )
    environment = os.environ | {"SPLITBRAIN_PURE": "1"}
    file, pure = json.loads(subprocess.check_output([sys.executable, "-c", code], cwd=ROOT, env=environment))
    assert file.endswith(".py")
    assert digests(tmp_path) == pure == RECORDED
    for trace in (Path(name, "trace.jsonl") for name in RUNS):
        assert (tmp_path / trace).read_bytes() == (tmp_path / "pure" / trace).read_bytes()


@pytest.fixture
def built(tmp_path, monkeypatch):
    """Copy the loader and its source files, add empty extensions, and return the loader's names."""
    monkeypatch.delenv("SPLITBRAIN_PURE", raising=False)
    for name in ("harness.compiled", *compiled.MODULES):
        path = Path(*name.split("."))
        (tmp_path / path.parent).mkdir(parents=True, exist_ok=True)
        for file in (ROOT / path.parent).glob(f"{path.name}.p*"):
            shutil.copy(file, tmp_path / path.parent)
    loader = run_path(str(tmp_path / "harness/compiled.py"))
    loader["folder"]().mkdir()
    for name in compiled.MODULES:
        (loader["folder"]() / (name.rpartition(".")[2] + EXTENSION_SUFFIXES[0])).touch()
    return loader


def test_a_complete_build_is_used(built):
    assert tuple(built["extensions"]()) == compiled.MODULES


def test_an_incomplete_build_is_not_used(built):
    next(built["folder"]().iterdir()).unlink()
    assert not built["extensions"]()


@pytest.mark.parametrize("file", ["sim/node.py", "sim/timers.pxd", "planning/random_streams.py"])
def test_a_build_is_not_used_after_an_edit(built, tmp_path, file):
    path = tmp_path / "harness" / file
    path.write_text(path.read_text() + "\n")
    assert not built["extensions"]()


@pytest.mark.parametrize("module", compiled.MODULES)
def test_compiled_classes_declare_their_attributes(module):
    """An undeclared attribute works in the source files, and fails only after the next build."""
    path = ROOT.joinpath(*module.split("."))
    _, *blocks = path.with_suffix(".pxd").read_text().split("cdef class ")
    declared = {block.partition(":")[0]: set(re.findall(r"\w+", block)) for block in blocks}
    undeclared = {
        f"{kind.name}.{target.attr}"
        for kind in ast.parse(path.with_suffix(".py").read_text()).body
        if isinstance(kind, ast.ClassDef) and kind.name in declared
        for target in ast.walk(kind)
        if isinstance(target, ast.Attribute) and isinstance(target.ctx, ast.Store)
        if ast.unparse(target.value) == "self" and target.attr not in declared[kind.name]
    }
    assert not undeclared


def test_a_core_can_copy_its_stream():
    stream = Stream(7)
    stream.bits()
    assert deepcopy(stream).bits() == stream.bits()
