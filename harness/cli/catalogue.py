"""``splitbrain list``: lists the available systems, workloads, checkers and other components."""

from __future__ import annotations

from collections.abc import Callable
from itertools import takewhile
from pathlib import Path
from typing import Annotated

import typer

from checkers.models import MODELS
from checkers.registry import UnknownCheckerError
from checkers.txn.isolation import FORBIDDEN
from harness.cli.common import say
from harness.errors import FAILED, UsageError, as_usage_error, nearest, refused_file
from harness.storage.store import write_atomic
from splitbrain_io.columns import columns
lazy from checkers import registry as checkers
lazy from checkers.selftest import run as run_selftest
lazy from harness.campaigns.defining.campaign import ready
lazy from harness.cli import reference
lazy from harness.planning.system_registry import adapters
lazy from nemeses import registry as nemeses
lazy from nodes.systems import BROKEN, SYSTEMS
lazy from workloads import registry as workloads

Rows = list[tuple[str, ...]]


def register(app: typer.Typer) -> None:
    app.command("list")(catalogue)


def _systems() -> Rows:
    served = {name: system.requests for name, system in SYSTEMS.items()}
    served |= {name: adapter.requests for name, adapter in adapters().items()}
    described = {name: ", ".join(sorted(requests)) for name, requests in served.items()}
    return [*sorted((described | BROKEN).items())]


def _workloads() -> Rows:
    rows: Rows = []
    for workload in map(workloads.get, workloads.names()):
        rows.append((workload.name, f"checked by {', '.join(workload.checkers)}"))
        rows += [("", f"  {o.name}: {o.doc} ({o.described_default})") for o in workload.options]
    return rows


def _nemeses() -> Rows:
    return [(name, ", ".join(shape.name for shape in nemeses.get(name).shapes)) for name in nemeses.names()]


def _checkers() -> Rows:
    return [(name,) for name in checkers.names()]


def _models() -> Rows:
    consistency = [(name, "consistency model for transactions") for name in FORBIDDEN]
    return [*((name, "sequential specification of one object") for name in sorted(MODELS)), *consistency]


def _bugs() -> Rows:
    return [
        (
            system,
            b.name,
            str(b.number),
            f"{b.defect} (under {b.fault}; {', '.join(map(':'.join, b.caught_by))})",
        )
        for system in SYSTEMS
        for b in SYSTEMS[system].bugs.values()
    ]


def _bugs_of(system: str) -> Rows:
    rows = _bugs()
    systems = {row[0] for row in rows}
    if system not in systems:
        raise UsageError(f"list: no bugs are planted in {system!r}{nearest(system, systems)}")
    return [row for row in rows if row[0] == system]


def _campaigns() -> Rows:
    """List each campaign with the first sentence of the comment at the top of its file."""
    rows: Rows = []
    for name, path in ready().items():
        lines = takewhile(lambda line: line.startswith("#"), path.read_text(encoding="utf-8").splitlines())
        rows.append((name, " ".join(line.lstrip("# ") for line in lines).partition(". ")[0]))
    return rows


LISTINGS: dict[str, Callable[[], Rows]] = {
    "systems": _systems,
    "workloads": _workloads,
    "nemeses": _nemeses,
    "checkers": _checkers,
    "models": _models,
    "bugs": _bugs,
    "campaigns": _campaigns,
}


def catalogue(
    what: Annotated[str, typer.Argument(help=", ".join(LISTINGS), metavar="WHAT")],
    name: Annotated[
        str | None,
        typer.Argument(
            help="A fault type, variant, checker, workload or file to explain; for bugs, a system.",
            metavar="[NAME]",
        ),
    ] = None,
    selftest: Annotated[
        bool, typer.Option("--selftest", help="Test each checker on its valid and invalid example histories.")
    ] = False,
    markdown: Annotated[
        bool, typer.Option("--markdown", help="Print the built-in faults, checkers or workloads as Markdown.")
    ] = False,
    full: Annotated[bool, typer.Option("--full", help="Explain every built-in item, as Markdown.")] = False,
    into: Annotated[
        Path | None,
        typer.Option(help="Replace the generated table in this Markdown file.", metavar="FILE"),
    ] = None,
) -> int:
    """Print the available items of the category ``what``, one per line, or explain the item ``name``."""
    what = "nemeses" if what == "faults" else what
    if what not in LISTINGS:
        raise UsageError(f"list: unknown category {what!r}{nearest(what, LISTINGS)}")
    if selftest:
        return _selftest(what)
    system = name if what == "bugs" else None
    if name != system or markdown or full or into is not None:
        return _explain(what, name, into, markdown=markdown, full=full)
    for line in columns(LISTINGS[what]() if system is None else _bugs_of(system)):
        say(line)
    return 0


def _explain(what: str, name: str | None, into: Path | None, *, markdown: bool, full: bool) -> int:
    if what not in reference.CATEGORIES:
        raise UsageError(
            f"list: NAME and --markdown apply only to {', '.join(reference.CATEGORIES)}, not to {what}"
        )
    with as_usage_error((ValueError, UnknownCheckerError), "list: "):
        parts = reference.CATEGORIES[what].explain(name) if name is not None else []
    content = reference.page(what, full=full) if name is None else reference.markdown(parts)
    if into is None:
        for line in content.splitlines() if name is None or markdown else reference.text(name, parts):
            say(line)
        return 0
    try:
        write_atomic(into, reference.replaced(into.read_text(encoding="utf-8"), what, content).encode())
    except OSError as e:
        raise refused_file(into, e, f"a Markdown file with a table of {what}") from e
    except ValueError as e:
        raise UsageError(f"{into}: {e}") from e
    return 0


def _selftest(what: str) -> int:
    """Test every checker on its example histories. Return 255 if any gives a wrong verdict or has no examples."""
    if what != "checkers":
        raise UsageError(f"list: --selftest applies only to checkers, not to {what}")
    outcomes = [outcome for name in checkers.names() for outcome in run_selftest(name)]
    for line in columns([(o.checker, o.case, o.problem or "ok") for o in outcomes]):
        say(line)
    wrong = sum(1 for o in outcomes if o.problem)
    say(
        f"{len(outcomes)} pairs, {wrong} misclassified or missing"
        if wrong
        else f"{len(outcomes)} pairs, all ok"
    )
    return FAILED if wrong else 0
