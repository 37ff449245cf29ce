"""The GitHub action hands its inputs to the gate as data, and passes on the gate's result."""

from __future__ import annotations

import os
import re
import subprocess
from pathlib import Path

import pytest
import yaml

from tests.docs import pages

ACTION = yaml.safe_load((pages.DOCS.parent / "action.yml").read_text())


def run_step(name: str, directory: Path, **inputs: str) -> subprocess.CompletedProcess[str]:
    [script] = [step["run"] for step in ACTION["runs"]["steps"] if step.get("id") == name]
    inputs = {"args": "--system raft", "base": "main", "root": "false"} | inputs
    env = {f"GATE_{key.upper()}": value for key, value in inputs.items()}
    env |= {"PATH": f"{directory}:{os.environ['PATH']}", "RUNNER_TEMP": ".", "GITHUB_ACTION_PATH": "."}
    env |= {"GITHUB_OUTPUT": "output", "GITHUB_STEP_SUMMARY": "shown"}
    command = ["bash", "-eo", "pipefail", "-c", script]
    return subprocess.run(command, cwd=directory, env=env, capture_output=True, text=True, check=False)


@pytest.mark.parametrize("code", [0, 1, 2])
def test_the_gate_gets_its_arguments_and_decides(tmp_path, code):
    gate = tmp_path / "splitbrain"
    gate.write_text(f'#!/bin/sh\nprintf "%s\\n" "$@" > summary.md\nexit {code}\n')
    gate.chmod(0o755)
    assert run_step("gate", tmp_path, args="--build 'make kv'\n--arg $(pwd)").returncode == code
    shown = (tmp_path / "shown").read_text().splitlines()
    assert shown[:7] == ["gate", "--base", "main", "--build", "make kv", "--arg", "$(pwd)"]


@pytest.mark.parametrize(("name", "value"), [("args", ""), ("base", ""), ("root", "yes")])
def test_a_bad_input_is_named(tmp_path, name, value):
    assert run_step("source", tmp_path).returncode == 0
    done = run_step("source", tmp_path, **{name: value})
    assert done.returncode == 254
    assert done.stdout.startswith(f"::error::{name}:")


def test_the_manual_lists_the_inputs():
    assert re.findall(r"(?m)^\| `([a-z-]+)` \|", pages.text("ci.md")) == list(ACTION["inputs"])
