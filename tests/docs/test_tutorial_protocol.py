"""docs/tutorial-protocol.md: a replicated register is built step by step, and three bugs are found and fixed.

The page changes one file again and again, so its blocks are followed in order. A block of ``diff`` replaces lines
that occur exactly once in that file, and a block of ``output`` belongs to the command before it.
"""

from __future__ import annotations

import os
import re
import runpy
import shlex
import shutil
import subprocess
import sys
from collections import Counter
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.command_line import Call, Called
from tests.docs import pages

PAGE = "tutorial-protocol.md"
PROTOCOL = "register.py"
BLOCK = re.compile(r"^```(\w+)\n(.*?)^```$", re.MULTILINE | re.DOTALL)


@pytest.fixture(autouse=True)
def _with_steps(monkeypatch: pytest.MonkeyPatch) -> None:
    """Record the steps of failures, as for a user. Some lines of the summaries come from them."""
    monkeypatch.delenv("SPLITBRAIN_STEPS", raising=False)


def edited(source: str, diff: str) -> str:
    old, new = (
        "\n" + "".join(line[1:] for line in diff.splitlines(keepends=True) if line[0] in marks)
        for marks in (" -", " +")
    )
    assert source.count(old) == 1, f"expected these lines once:{old}"
    return source.replace(old, new)


def in_a_shell(line: str) -> Called:
    environment = {**os.environ, "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"}
    done = subprocess.run(["sh", "-c", line], env=environment, capture_output=True, text=True, check=False)
    return Called(done.returncode, done.stdout, done.stderr)


def follow(execute: Callable[[str], Called]) -> None:
    """Follow the page in the working directory."""
    protocol, output = Path(PROTOCOL), ""
    for kind, block in BLOCK.findall(pages.text(PAGE)):
        if kind == "python":
            Path(block.splitlines()[0].removeprefix("# ")).write_text(block, "utf-8")
        elif kind == "diff":
            protocol.write_text(edited(protocol.read_text("utf-8"), block), "utf-8")
        elif kind == "sh":
            for command in block.splitlines():
                line, _, code = command.partition("  # exit ")
                done = execute(line)
                assert done.code == int(code or 0), f"{command}\n{done.out}{done.err}"
                output = done.out
                assert code or pages.warnings(done.out + done.err) == [], command
        else:
            assert kind == "output"
            for shown in block.splitlines():
                assert pages.is_printed(shown, output), f"not printed: {shown}\n{output}"


def run_tests(files: list[str]) -> Called:
    """Call the tests in these files, and count the results as pytest does."""
    sys.modules.pop(Path(PROTOCOL).stem, None)
    results = Counter[str]()
    for test in (one for file in files for name, one in runpy.run_path(file).items() if name[:5] == "test_"):
        try:
            test()
            results["passed"] += 1
        except AssertionError:
            results["failed"] += 1
    return Called(int("failed" in results), ", ".join(f"{n} {word}" for word, n in results.items()), "")


def test_the_page_in_this_process(call: Call, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """Starting Python for each command would double the time. The last hunt is cut to a few runs."""
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setattr("harness.hunting.scheduling.simulated_scheduler.RUNS_MIN", 5)

    def execute(line: str) -> Called:
        words = shlex.split(line.replace("--minutes 1", "--runs 0 --short-runs 5"))
        program, *arguments = (str(next(Path().glob(word))) if "*" in word else word for word in words)
        if program == "cp":
            shutil.copy(*arguments)
            return Called(0, "", "")
        return {"splitbrain": lambda: call(*arguments), "pytest": lambda: run_tests(arguments[1:])}[program]()

    follow(execute)


@pytest.mark.nightly
@pytest.mark.usefixtures("call")
def test_the_page_word_for_word() -> None:
    follow(in_a_shell)
