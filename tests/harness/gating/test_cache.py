"""Old builds leave the cache, but not those that are in use."""

import os
import subprocess
import sys
import time

import pytest

from harness.gating.versions.builds import Builder, id_of_image
from harness.planning import cache

USER = """
import sys
from pathlib import Path
from harness.planning import cache
cache.use(Path(sys.argv[1]))
print(flush=True)
sys.stdin.read()
"""


@pytest.fixture
def builds(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setattr(cache, "KEPT", 3)
    monkeypatch.chdir(tmp_path)
    return cache.cache_directory() / "builds"


def build(text, *, is_used=False):
    """Build a version as a gate that then ends, or that goes on."""
    root = cache.cache_directory().parents[1]
    (root / "source").write_text(text)
    tree = (
        Builder(root, "mkdir -p a/b && chmod 555 a", str).build(text, {"source": root / "source"}).directory
    )
    if not is_used:
        cache._held.pop(tree).close()
    return tree


def age(path, days):
    os.utime(path, (time.time() - days * cache.DAY_S,) * 2)


def test_the_builds_that_were_used_last_stay(builds):
    for edit in "abcd":
        base, new = build("base"), build(edit)
    assert {(tree / "source").read_text() for tree in builds.iterdir() if tree.is_dir()} == {"base", "c", "d"}
    assert len({path.stem for path in builds.iterdir()}) == 3
    assert {base, new} < set(builds.iterdir())


def test_a_build_stays_while_any_process_uses_it(builds):
    own, theirs = build("own", is_used=True), build("theirs")
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen([sys.executable, "-c", USER, theirs], **pipes) as user:
        user.stdout.readline()
        for tree in (own, theirs):
            age(tree.with_suffix(cache.USED), 99)
        build("a")
        assert theirs.is_dir()
        user.kill()
    build("b")
    assert not list(builds.glob(f"{theirs.name}*"))
    assert own.is_dir()


def test_builds_of_earlier_releases_and_unfinished_ones_leave_after_a_day(builds):
    for name, days in {"old": 2, "old2.part": 2, ".trash": 2, "running": 0.5}.items():
        (builds / name).mkdir(parents=True)
        age(builds / name, days)
    (builds / "old.log").touch()
    new = build("a")
    assert {path.stem for path in builds.iterdir()} == {"running", new.name}


@pytest.mark.needs("docker")
def test_an_image_leaves_with_its_build(builds, tmp_path):
    tag = f"{sys.executable} -c \"import docker; docker.from_env().api.tag('splitbrain-base', '$SPLITBRAIN_IMAGE')\""
    made = Builder(tmp_path, tag, str, makes_image=True).build("the base", {})
    assert id_of_image(made.image)
    cache._held.pop(made.directory).close()
    age(made.directory.with_suffix(cache.USED), 99)
    build("a")
    assert not id_of_image(made.image)
    assert not list(builds.glob(f"{made.directory.name}*"))
