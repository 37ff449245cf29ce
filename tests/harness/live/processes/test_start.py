"""Nodes that do not start: one clear line each, and nothing left behind."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from harness.errors import UsageError
from harness.live.errors import StartError
from harness.live.members.last_words import last_line
from tests.harness.live.clusters import ECHO, Client, live, script
from tests.text import mentions


async def nothing(_: object) -> None: ...


def refused(tmp_path: Path, **spec: object) -> str:
    with pytest.raises(StartError) as caught:
        live(nothing, tmp_path / "run", **spec)
    assert isinstance(caught.value, UsageError)
    assert "\n" not in str(caught.value)
    return str(caught.value)


def test_a_binary_that_does_not_exist(tmp_path: Path) -> None:
    path = str(tmp_path / "nowhere")
    assert refused(tmp_path, bin=path) == f"bin: {path}: no such file"
    assert mentions(refused(tmp_path, bin="no-such-program-at-all"), "no such file", "PATH")


def test_a_binary_that_is_not_executable_or_a_directory(tmp_path: Path) -> None:
    path = tmp_path / "node"
    path.write_text("")
    assert "not executable" in refused(tmp_path, bin=str(path))
    assert "is a directory" in refused(tmp_path, bin=str(tmp_path))


def test_a_binary_that_the_system_cannot_run(tmp_path: Path) -> None:
    path = tmp_path / "node"
    path.write_bytes(b"\x00\x01\x02")
    path.chmod(0o755)
    assert f"cannot run {path}: Exec format error" in refused(tmp_path, bin=str(path))


def test_a_node_that_exits_at_once(tmp_path: Path) -> None:
    path = script(tmp_path, "import sys\nsys.exit('the reason why')")
    line = refused(tmp_path, bin=path)
    assert mentions(line, "status 1", "the reason why")


def test_a_node_that_prints_garbage(tmp_path: Path) -> None:
    path = script(tmp_path, "import sys\nprint('Welcome to my node!', flush=True)\nsys.stdin.read()")
    line = refused(tmp_path, bin=path)
    assert mentions(line, "Welcome to my node!")
    assert mentions(line, "JSON", "stdout", "stderr")


@pytest.mark.nightly
def test_a_node_that_does_not_know_its_name_yet(tmp_path: Path) -> None:
    path = script(
        tmp_path, """print('{"src": null, "dest": "n0", "body": {}}', flush=True)\ninput()\ninput()"""
    )
    line = refused(tmp_path, bin=path)
    assert mentions(line, "`$.src`", "dest", "body")


def test_a_node_that_never_answers_init(tmp_path: Path) -> None:
    path = script(tmp_path, "import sys\nsys.stdin.read()")
    line = refused(tmp_path, bin=path, options={"init_timeout_s": 0.3})
    assert mentions(line, "init", "0.3 s")


@pytest.mark.nightly
def test_a_node_that_refuses_init(tmp_path: Path) -> None:
    path = script(tmp_path, ECHO.replace('kind + "_ok"', '"error", "text": "not today"'))
    assert refused(tmp_path, bin=path).endswith("rejected init: not today")


def test_the_same_node_without_the_defect_starts(tmp_path: Path) -> None:
    async def main(cluster: object) -> None:
        reply = await Client(cluster).patient("n1", type="echo", echo="hello")  # type: ignore[arg-type]
        assert reply == {"type": "echo_ok", "echo": "hello"}

    live(main, tmp_path / "run", bin=script(tmp_path, ECHO))


def test_bad_options_are_refused(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match="latency"):
        live(nothing, tmp_path / "run", options={"latency": {"mean": 3}})
    with pytest.raises(UsageError, match="init_timeout_s"):
        live(nothing, tmp_path / "run", options={"init_timeout_s": "soon"})


def test_a_power_loss_of_a_node_without_accounts_is_refused(tmp_path: Path) -> None:
    async def main(cluster: object) -> None:
        with pytest.raises(UsageError, match="does not track"):
            await cluster.power_loss("n0")  # type: ignore[attr-defined]

    live(main, tmp_path / "run", nodes=1, bin=script(tmp_path, ECHO))


@pytest.mark.nightly
def test_an_error_in_the_middle_passes_through_and_the_nodes_are_gone(tmp_path: Path) -> None:
    pids: list[int] = []

    async def broken() -> None:
        raise ZeroDivisionError

    async def main(cluster: object) -> None:
        pids.extend(s.runner.pid for s in map(cluster.member, cluster.nodes))  # type: ignore[attr-defined]
        cluster.spawn(broken())  # type: ignore[attr-defined]
        await asyncio.sleep(60)

    with pytest.raises(ZeroDivisionError):
        live(main, tmp_path / "run")
    assert len(pids) == 3
    assert not [pid for pid in pids if Path(f"/proc/{pid}").exists()]


@pytest.mark.parametrize(
    ("log", "words"),
    [
        ("x:1\n  throw err;\nError: none\n    at x (y)\n  code: 1\n}\n\nNode.js v20.1.0\n", "Error: none"),
        ('Exception in thread "main" E: no\n\tat A.main(A.java:3)\n', 'Exception in thread "main" E: no'),
        ("panic: no\n\ngoroutine 1 [running]:\nmain.main()\n\t/x.go:5 +0x1\nexit status 2\n", "panic: no"),
        ("Traceback:\n  File x\nValueError: no\n", "ValueError: no"),
        ("  indented alone\n", "indented alone"),
        ("\n", ""),
    ],
)
def test_last_words_are_the_reason_and_not_the_trail_after_it(tmp_path: Path, log: str, words: str) -> None:
    (tmp_path / "log").write_text(log)
    assert last_line(tmp_path / "log") == words
