"""The command line: one module per command. This module maps errors to exit codes and one-line messages.

| code | means |
|---|---|
| 0 | all valid |
| 1 | some invalid |
| 2 | some unknown, none invalid |
| 130 | interrupted by Ctrl-C, SIGTERM or SIGHUP |
| 254 | invalid arguments or input file, or a full disk |
| 255 | splitbrain itself failed, which says nothing about the system under test |
"""

from __future__ import annotations

import errno
import gc
import os
import sys
import traceback
from collections.abc import Sequence
from importlib import import_module
from itertools import pairwise
from pathlib import Path

from harness.errors import FAILED, INTERRUPTED, USAGE, HarnessError, UsageError, one_line
from harness.storage.ownership import return_at_exit
from harness.storage.store import create_root, default_root, utc_now, write_atomic
from splitbrain_io.console import escape_unencodable, say_error
lazy from harness.cli.app import invoke
lazy from harness.cli.result_files import ResultFiles
lazy from harness.cli.signals import interrupt_on_termination
lazy from harness.planning.cache import cache_directory

GROUPS = {
    "Test a system": {
        "init": "Create splitbrain.toml, the skeleton of a test, and workflows for CI.",
        "doctor": "Check whether a setup is ready for a hunt or a gate, and name its mistakes.",
        "test": "Run one test and check its history.",
        "run": "Run a campaign: a set of test runs with pass criteria.",
        "hunt": "Search for failures with random workloads, faults and settings.",
        "gate": "Decide whether a change to a system can be merged.",
    },
    "Work on a failure": {
        "known": "List the known failures, accept one, or verify that it is fixed.",
        "serve": "Browse the failures and the stored runs with a local web server.",
        "replay": "Repeat a run and compare the results (exactly, if simulated or in the guest).",
        "shrink": "Find the smallest run that still fails in the same way.",
        "bisect": "Find the commit that brought a failure.",
        "export": "Write a bug report or CI's artifact, or convert a history for Jepsen, Elle or Porcupine.",
    },
    "Work with results": {
        "report": "Regenerate the report.html of a run or a campaign.",
        "compare": "Compare two campaigns and report regressions in the second.",
        "check": "Check a recorded history of operations for violations.",
        "prune": "Delete old valid runs from the store. Failures stay.",
    },
    "Explore and set up": {
        "list": "List systems, workloads, nemeses (faults), checkers, models, bugs or campaigns, or explain one.",
        "schema": "Print the JSON Schema with which an editor checks campaigns, schedules or splitbrain.toml.",
        "cluster": "Start and manage a local cluster for manual experiments.",
        "vm": "Build the kernel with which real programs run deterministically.",
        "mutate": "Put small mistakes into a protocol, and list those that a hunt does not notice.",
    },
    "The built-in protocols and the board": {
        "bugs": "Test the harness: try to catch each bug planted in the built-in systems.",
        "evidence": "Verify signed evidence of Byzantine behaviour.",
        "fleet": "Run the reference application: a board on which coding agents share notes, locks and tasks.",
        "advise": "Recommend a strategy and size for a task board's cluster.",
    },
}
"""heading -> command -> its summary. They are here so that ``--help`` need not import the commands"""
_MODULES = {"check": "check_options", "list": "catalogue", "fleet": "board", "advise": "board"}
COMMANDS = {name: _MODULES.get(name, name) for names in GROUPS.values() for name in names}
"""command -> the module that registers it"""


def main(argv: Sequence[str] | None = None) -> int:
    """Run one command and return its exit code. It raises nothing."""
    for name in ("stdout", "stderr"):
        if getattr(sys, name) is None:  # it was closed, as with `>&-`
            setattr(sys, name, Path(os.devnull).open("w"))  # noqa: SIM115 (it stays open until the process ends)
    escape_unencodable()
    try:
        return _run(sys.argv[1:] if argv is None else list(argv), owns_process=argv is None)
    except BrokenPipeError:
        # the program that read our output has ended, as in `| head`, so nobody would read an error
        sys.stdout = Path(os.devnull).open("w")  # noqa: SIM115 (it stays open until the process ends)
        return FAILED


def _run(argv: list[str], *, owns_process: bool) -> int:
    if not argv:
        say_error("no command given; see splitbrain --help")
        return USAGE
    files = _result_files(argv)
    try:
        if files:
            files.start()
        if owns_process and argv[0] not in ("check", "fleet"):  # one leaves nothing, the other has handlers
            interrupt_on_termination()
        if owns_process:
            _import_for_good(argv[0])
        if "SUDO_UID" in os.environ:
            _return_cache()
        code = invoke(argv)
        sys.stdout.flush()
    except UsageError as e:
        code, message = USAGE, str(e)
    except KeyboardInterrupt:
        if files:
            files.interrupt()
        kept = "" if argv[0] == "cluster" else "; the results so far are kept in the store"
        say_error(f"interrupted{kept}")
        return INTERRUPTED
    except BrokenPipeError:
        raise
    except Exception as e:  # noqa: BLE001 (the last resort: every other failure has its line above)
        code, message = _crash(e, argv)
    else:
        return code
    if files:
        files.fail(message)
    say_error(message)
    return code


def _result_files(argv: Sequence[str]) -> ResultFiles | None:
    if argv[0] not in ("run", "gate"):
        return None
    return ResultFiles.named_in(argv)


def _import_for_good(command: str) -> None:
    """Import a command out of the garbage collector's sight, because modules last as long as the process."""
    if command not in COMMANDS:
        return
    gc.disable()
    try:
        import_module(f"harness.cli.{COMMANDS[command]}")
    finally:
        gc.freeze()
        gc.enable()


def _return_cache() -> None:
    """Under ``sudo -E`` the cache is in a directory of the caller, who must still be able to use it afterwards."""
    cache = cache_directory()
    top = next(path for path in (cache, *cache.parents) if os.path.exists(path.parent))  # noqa: PTH110 (never raises)
    if str(top.parent.stat().st_uid) == os.environ["SUDO_UID"]:
        return_at_exit(top)


def _store(argv: Sequence[str]) -> Path:
    """Return the results directory given by ``--store``, or the default."""
    named = [after for word, after in pairwise(argv) if word == "--store"]
    named += [word.removeprefix("--store=") for word in argv if word.startswith("--store=")]
    return Path(named[-1]) if named else default_root()


def _crash(error: Exception, argv: Sequence[str]) -> tuple[int, str]:
    """Return the exit code and the message for an unexpected error, and store its traceback."""
    if any(os.strerror(code) in str(error) for code in (errno.ENOSPC, errno.EDQUOT)):  # also if it is wrapped
        places = f"the store ({_store(argv)}), TMPDIR and XDG_CACHE_HOME"
        return (
            USAGE,
            f"a disk is full, so there is no verdict: {one_line(str(error))}; make room for {places}",
        )
    if isinstance(error, HarnessError):
        return FAILED, f"{error}: this is a bug in splitbrain"
    text = one_line(f"{type(error).__name__}: {error}")
    folder = _store(argv)
    path = folder / f"crash-{utc_now()}-{os.getpid()}.txt"
    try:
        create_root(folder)
        write_atomic(path, "".join(traceback.format_exception(error)))
        where = f"; the traceback is in {path}"
    except OSError, UsageError:
        where = ""
    return FAILED, f"{text}: this is a bug in splitbrain{where}"
