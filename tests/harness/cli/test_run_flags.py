"""The flags that ``test`` and ``hunt`` get from the fields of a run."""

import shlex
import sys
from pathlib import Path

import pytest
import yaml

from harness.planning.flags import FLAGS
from tests.text import mentions

HUNT = ("hunt", "--seed", "1", "--jobs", "1", "--no-shrink")
ECHO = """
import json, sys
assert sys.argv[1:] == ["--mode", "a b"]
for line in sys.stdin:
    message = json.loads(line)
    body = message["body"]
    reply = {**body, "type": body["type"] + "_ok", "in_reply_to": body["msg_id"]}
    print(json.dumps({"src": message["dest"], "dest": message["src"], "body": reply}), flush=True)
"""


def stored_runs():
    return [yaml.safe_load(path.read_text()) for path in Path("store").rglob("run.yaml")]


def again(out):
    return shlex.split(out.partition("again: splitbrain ")[2].splitlines()[0])


def test_each_command_has_the_flags_that_are_declared_for_it(call):
    of_test, of_hunt = (set(call(command, "--help").out.split()) for command in ("test", "hunt"))
    assert {flag.name for flag in FLAGS.values()} <= of_test
    assert {flag.name for flag in FLAGS.values() if flag.hunt} <= of_hunt
    assert "--heal" not in of_hunt


def test_the_command_of_a_hunt_repeats_its_limits(call):
    done = call(*HUNT, "--runs", "0", "--short-runs", "1", "--first", "--minutes", "0.5")
    assert set(again(done.out)) >= {"--runs=0", "--short-runs=1", "--first", "--minutes=0.5"}


@pytest.mark.nightly
def test_a_hunt_gives_the_stated_fields_to_its_runs_and_to_its_command(call):
    Path("mine.py").write_text(
        "def check(operations): yield 'odd', operations[:1], 'odd'\ndef holds(nodes): return True"
    )
    stated = ["--checker", "mine.py", "--op-timeout", "3.5", "--field", "invariants=['mine.py:holds']"]
    done = call(*HUNT, "--runs", "1", "--short-runs", "2", "--time-limit", "1", "--nodes", "3", *stated)
    assert done.code == 1
    assert "3 runs: 3 invalid" in done.out
    assert {(run["op_timeout"], len(run["invariants"])) for run in stored_runs()} == {(3.5, 1)}
    printed = set(again(done.out))
    assert printed >= {"--checker=mine.py", "--op-timeout=3.5", '--field=invariants=["mine.py:holds"]'}


@pytest.mark.parametrize(
    ("flags", "words"),
    [
        ("--field heal=quorum", ("--field", "heal")),
        ("--field transprot=tcp", ("--field", "transport")),
        ("--field transport", ("NAME=VALUE",)),
        ("--arg x", ("--arg", "--bin")),
        ("--op-timeout 0", ("--op-timeout",)),
        ("--seed -1", ("--seed",)),
        ("--checker sesions", ("sessions",)),
    ],
)
def test_a_hunt_rejects_a_field_that_it_cannot_use(call, flags, words):
    done = call(*HUNT, "--runs", "1", *flags.split())
    assert done.code == 254
    assert mentions(done.err, *words)


@pytest.mark.nightly
def test_a_hunt_passes_arguments_to_its_program(call):
    Path("echo").write_text(f"#!{sys.executable}{ECHO}")
    Path("echo").chmod(0o755)
    brief = shlex.split("--workload echo --nemesis pause --nodes 3 --runs 1 --time-limit 3 --recovery-s 1")
    done = call(*HUNT, "--bin", "./echo", "--arg=--mode", "--arg", "a b", *brief)
    assert done.code == 0, done
    assert {tuple(run["args"]) for run in stored_runs()} == {("--mode", "a b")}
    assert "--arg=a b" in again(done.out)
