"""``splitbrain check``: checks a recorded history, and optionally the nodes' event trace, for violations."""

from __future__ import annotations

import sys
from collections.abc import Sequence
from pathlib import Path

import msgspec

from checkers import scope
from checkers.kernels import COMPILED
from checkers.memory import peak_mb
from checkers.result import Result, merge
from harness.checking.check import checked
from harness.checking.request import Found, Request
from harness.checking.verdicts import say_results
from harness.cli.latest import latest_run
from harness.errors import VERDICT_CODES
from splitbrain_io.console import say
from splitbrain_io.english import count
from splitbrain_io.printable import printable
lazy from harness.diagnosis.console import history_headline


def run(request: Request) -> int:
    """Check a history and print the verdict. Returns the verdict's exit code."""
    history = latest_run(request.history, "history.jsonl", request.store) or request.history
    found = checked(request._replace(history=history))
    if request.json:
        sys.stdout.write(printable(as_json(found)) + "\n")
    else:
        say_found(found, request.report, verbose=request.verbose)
    return VERDICT_CODES[merge(found.results)]


def say_found(found: Found, report: Path | None, *, verbose: bool = False) -> None:
    """Print the result in human-readable form, followed by the path of the HTML report, if any."""
    seconds = f"loaded in {found.load_s:.2f} s, checked in {found.check_s:.2f} s"
    names = ", ".join(found.checkers)
    say(f"{found.path}: {count(found.operations, 'operation')}, checked by {names}; {seconds}")
    for note in found.notes:
        say("  " + note.replace("\n", "\\n"))
    if not COMPILED:
        say(
            "the checkers are not compiled, because Splitbrain was installed without a C compiler or with "
            "SPLITBRAIN_PURE=1. Verdicts are the same, but checking is slower."
        )
    verdict, first = merge(found.results), []
    if verdict == "invalid" and found.history is not None:
        first = history_headline(found.history, found.results, found.trace)
    say_results(verdict, found.results, first, verbose=verbose, is_run=False)
    if report is not None:
        say(f"report: {report}")


def ruled_out(results: Sequence[Result]) -> dict[str, list[str]]:
    """Return the violated models as in Elle: the weakest in ``not``, and the stronger ones in ``also_not``."""
    found = [r.coverage for r in results if "not" in r.coverage]
    return {
        name: list(dict.fromkeys(m for c in found for m in c[name])) for name in ("not", "also_not") if found
    }


def as_json(found: Found) -> str:
    """Return the output of ``check --json`` as one line of JSON."""
    results = found.results
    valid = {"valid": True, "invalid": False, "unknown": "unknown"}[merge(results)]
    anomalies = [
        {"type": a.type, "ops": a.op_indexes, "explanation": a.explanation}
        for r in results
        for a in r.anomalies
    ]
    tolerated = [{"checker": r.checker, **msgspec.to_builtins(one)} for r in results for one in r.tolerated]
    data = {
        "valid": valid,
        "checker": "+".join(found.checkers),
        "operations": found.operations,
        "anomalies": anomalies,
        **ruled_out(results),
        "why": "; ".join(r.why for r in results if r.why and (valid is True or r.verdict != "valid")),
        **({"guarantees": held} if (held := scope.held(results)) else {}),
        **({"tolerated": tolerated} if tolerated else {}),
        **({"notes": found.notes} if found.notes else {}),
        "elapsed_s": round(found.load_s + found.check_s, 6),
        "load_s": round(found.load_s, 6),
        "check_s": round(found.check_s, 6),
        "peak_mb": peak_mb(),
    }
    return msgspec.json.encode(data).decode()
