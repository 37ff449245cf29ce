"""``splitbrain gate``: decides whether the changes in the working tree can be merged."""

from __future__ import annotations

import os
import secrets
import sys
from collections.abc import Sequence
from importlib import import_module
from pathlib import Path
from traceback import extract_tb
from typing import TYPE_CHECKING, Annotated, Any

import typer
from msgspec.structs import replace

from harness.cli.common import (
    DEFAULT_STORE,
    STYLES,
    AllRunsOption,
    JobsOption,
    JunitOption,
    StoreOption,
    SummaryOption,
    open_store,
    say,
)
from harness.errors import VERDICT_CODES, UsageError, one_line
from harness.storage.gate_origin import GATES, record_change
from harness.storage.store import Store, write_atomic
from splitbrain_loader.names import ROOT

if TYPE_CHECKING:
    from harness.planning.spec import RunSpec


def register(app: typer.Typer) -> None:
    app.command("gate")(gate)


def gate(
    base: Annotated[
        str,
        typer.Option(help="The branch, tag or commit to merge into, such as `origin/main`.", metavar="REF"),
    ],
    system: Annotated[
        list[str] | None,
        typer.Option(
            help="A protocol's file or name; repeatable (default: the built-in ones that the change can affect).",
            metavar="NAME",
        ),
    ] = None,
    minutes: Annotated[
        float, typer.Option(min=0.01, max=10_000, help="Time in minutes for each protocol.", metavar="N")
    ] = 3.0,
    seed: Annotated[
        int | None,
        typer.Option(min=0, max=1 << 62, help="Seed of the first run (default: random).", metavar="N"),
    ] = None,
    tolerance: Annotated[
        list[str] | None,
        typer.Option(help="By how much a metric may grow; repeatable.", metavar="METRIC=PERCENT"),
    ] = None,
    require_tested: Annotated[
        bool, typer.Option("--require-tested", help="Fail if no run executed one of the changed lines.")
    ] = False,
    option: AllRunsOption = None,
    jobs: JobsOption = None,
    store: StoreOption = Path(DEFAULT_STORE),
    junit: JunitOption = None,
    summary: SummaryOption = None,
) -> int:
    """Compare the working tree with its base, write the reports, and return the exit code."""
    _import_protocols()
    from harness.comparing.metrics import parse_tolerances  # noqa: PLC0415
    from harness.gating import reports  # noqa: PLC0415
    from harness.gating.change import Change, common_commit  # noqa: PLC0415
    from harness.gating.decision import Decision  # noqa: PLC0415
    from harness.gating.gate import Gate, affected  # noqa: PLC0415
    from harness.planning import versions  # noqa: PLC0415
    from harness.planning.flags import Argument, arguments, command_line, parse_pairs  # noqa: PLC0415
    from splitbrain_io.errors import check_output  # noqa: PLC0415 (after the arguments)

    tolerances = parse_tolerances(tolerance or [])
    copies = [(path, flag) for path, flag in ((junit, "--junit"), (summary, "--summary")) if path is not None]
    for path, flag in copies:
        check_output(path, flag)
    options = parse_pairs(option or [], "gate: --option")
    root, specs = _protocols(system or [], options)
    commit = common_commit(root, base)
    tree = versions.tree_of(root, commit)
    change = Change(
        root, tree, {file: versions.former_file(root, tree, file) for file in map(versions.source_of, specs)}
    )
    protocols = list(affected(change, specs))
    seed = secrets.randbelow(1 << 32) if seed is None else seed
    given = [
        Argument("--base", commit[:10]),
        *(Argument("--system", name) for name in system or ()),
        *(Argument("--tolerance", text) for text in tolerance or ()),
        *arguments({"options": options}),
        Argument("--minutes", f"{minutes:g}"),
        Argument("--seed", str(seed)),
    ]
    if require_tested:
        given.append(Argument("--require-tested"))
    decision = Decision(
        ref=base,
        base=commit,
        head=versions.commit_of(root, "HEAD"),
        is_dirty=bool(versions.git(root, "--no-optional-locks", "status", "--porcelain")),
        command=command_line(["gate"], given, joined=True),
    )
    where = open_store(store)
    directory = _new_directory(where, commit, seed)
    record_change(directory, decision.versions)
    say(decision.versions)
    if protocols:
        say(f"affected: {', '.join(one.name for one in protocols)}; again: {decision.command}")
    jobs = jobs or os.cpu_count() or 1
    asking = Gate(change, commit, minutes * 60, seed, jobs, tolerances, require_tested, where, directory, say)
    decision.sections = asking.run(protocols)
    page = reports.write(decision, directory)
    for path, flag in copies:
        write_atomic(path, reports.junit(decision) if flag == "--junit" else reports.markdown(decision))
    say("")
    for section in decision.sections:
        first, *rest = reports.console_lines(section)
        say(first, STYLES[section.answer.verdict])
        for line in rest:
            say(line)
    if os.environ.get("GITHUB_ACTIONS") == "true":
        sys.stdout.writelines(f"{line}\n" for line in reports.github_annotations(decision))
    say(f"{decision.headline}; report: {page}", STYLES[decision.verdict])
    return VERDICT_CODES[decision.verdict]


def _import_protocols() -> None:
    """Import the built-in protocols, which the change may have broken. Raises UsageError."""
    try:
        import_module("nodes.systems")
    except Exception as e:
        frame = extract_tb(e.__traceback__)[-1]
        where = "" if isinstance(e, SyntaxError) else f" ({frame.filename}:{frame.lineno})"
        raise UsageError(one_line(f"gate: a protocol does not load: {type(e).__name__}: {e}{where}")) from e


def _protocols(names: Sequence[str], options: dict[str, Any]) -> tuple[Path, list[RunSpec]]:
    """Return the repository, and the protocols that are named or else built in. Raises UsageError."""
    from harness.planning import versions  # noqa: PLC0415
    from harness.planning.fields import PYTHON, resolve_with_system  # noqa: PLC0415
    from harness.planning.options import warn_of_unused  # noqa: PLC0415
    from nodes.systems import SYSTEMS  # noqa: PLC0415

    root = versions.repository_of(Path.cwd())
    if root != ROOT:
        if not names and (root / "harness" / "gating").is_dir():
            raise UsageError(
                f"gate: this command is installed from {ROOT}; to test this clone, run `make gate`"
            )
        if not names:
            raise UsageError("gate: --system: expected the protocol to test, as in --system protocol.py")
        # The protocol is imported from the working tree, which must stay as it is.
        sys.dont_write_bytecode = True
        os.environ["PYTHONDONTWRITEBYTECODE"] = "1"
    specs = []
    for name in dict.fromkeys(names or SYSTEMS):
        spec, sut = resolve_with_system(
            {"system": name, "options": options, "name": Path(name).stem}, PYTHON, "gate"
        )
        if not sut.can_simulate:
            raise UsageError(
                f"gate: --system: {name} is no protocol that can be simulated (docs/your-protocol.md)"
            )
        source = versions.source_of(spec)
        if source.is_relative_to(root) and not versions.is_installed(source):
            specs.append(spec)
        elif names:
            raise UsageError(
                f"gate: --system: {name} is loaded from {source}, which is no source file of {root}"
            )
    # The gate also starts real processes, which use options that the simulator does not.
    warn_of_unused(replace(spec, env=env) for spec in specs for env in ("sim", "process"))
    return root, specs


def _new_directory(store: Store, commit: str, seed: int) -> Path:
    """Create the gate's directory. If that creates the store, git is told to ignore it."""
    is_new = not store.root.exists()
    directory = Store(store.root / GATES).new(commit[:10], seed)
    if is_new:
        write_atomic(store.root / ".gitignore", "*\n")
    return directory
