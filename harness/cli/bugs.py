"""``splitbrain bugs``: shows which planted bugs the harness catches, by which checker, and after how many seeds."""

from __future__ import annotations

import os
import shlex
from collections.abc import Sequence
from pathlib import Path
from typing import Annotated

import typer

from checkers import Record, create, merge
from harness.campaigns.criteria.expected_bugs import Hunt, expected_failure_results
from harness.campaigns.defining.campaign import Overrides, load, plan
from harness.campaigns.output.display import CampaignProgress
from harness.campaigns.runner import CampaignRunner
from harness.checking.checker_choice import checkers_of
from harness.checking.histories import load as load_history
from harness.cli.common import DEFAULT_STORE, StoreOption, open_store, say
from harness.cli.run import check_plan
from harness.errors import OK, UsageError, nearest
from harness.executing.entries.journal_entry import Entry
from nodes.description import System
from nodes.systems import SYSTEMS
from splitbrain_io.columns import columns
from splitbrain_io.english import count
from workloads import registry as workloads

CAMPAIGNS = (Path("planted-bugs"), Path("gossip-bugs"), Path("fleet-bugs"), Path("hybrid-bugs"))
"""the built-in campaigns that enable planted bugs"""

HEAD = ("bug", "no", "defect", "caught by", "fault", "seeds", "history alone", "without faults")


def register(app: typer.Typer) -> None:
    app.command("bugs")(bugs)


def bugs(
    bug: Annotated[list[str] | None, typer.Argument(help="Test only these bugs.", metavar="[BUG]...")] = None,
    seeds: Annotated[
        int | None, typer.Option(min=1, help="Maximum number of seeds to try per bug.", metavar="N")
    ] = None,
    jobs: Annotated[
        int | None, typer.Option(min=1, help="Number of parallel runs (default: one per CPU).", metavar="N")
    ] = None,
    campaign: Annotated[
        Path | None,
        typer.Option(
            help="Campaign file that lists the bugs (default: the built-in one).", metavar="CAMPAIGN"
        ),
    ] = None,
    store: StoreOption = Path(DEFAULT_STORE),
) -> int:
    """Try to detect each deliberately planted bug, print a table of results, and return the exit code."""
    known = list(dict.fromkeys(name for system in SYSTEMS.values() for name in system.bugs))
    for name in bug or ():
        if name not in known:
            raise UsageError(f"bugs: unknown bug {name!r}{nearest(name, known)}")
    for path in (campaign,) if campaign else CAMPAIGNS:
        content = load(path)
        everything = plan(content, Overrides(seeds=seeds), str(path))
        planned = [run for run in everything if run.spec.bug and (not bug or run.spec.bug in bug)]
        if planned and {run.spec.bug for run in planned}.issuperset(bug or ()):
            break
    else:
        raise UsageError(
            f"{campaign}: this campaign does not enable all of the requested bugs"
            if campaign
            else "bugs: no built-in campaign enables all of the requested bugs"
        )
    check_plan(planned, str(path))
    runner = CampaignRunner(content, planned, str(path), open_store(store), CampaignProgress(planned))
    runner.open(resume=False)
    names = dict.fromkeys((run.spec.system, run.spec.bug or "") for run in planned)
    several = count(len(names), "planted bug")
    say(f"{several}; again: {shlex.join(['splitbrain', 'bugs', *(bug or ())])}")
    judgement = runner.run(jobs or os.cpu_count() or 1)
    runs = runner.state.runs
    rows = []
    for system, name in names:
        own = [e for e in runs if (e.system, e.bug) == (system, name)]
        # A bug may be tested in several configurations; each gets a row.
        rows += [
            _row(SYSTEMS[system], name, hunt, own, runner.folder) for hunt in expected_failure_results(own)
        ]
    for line in columns([HEAD, *rows]):
        say(line)
    for line, code in zip(judgement.lines, judgement.codes, strict=True):
        if code != OK:
            say(line, "red")
    return judgement.code


def _row(system: System, name: str, hunt: Hunt, entries: Sequence[Entry], folder: Path) -> tuple[str, ...]:
    bug = system.bugs[name]
    seen = [(sign, seed) for sign, seed in hunt.seeds.items() if seed is not None]
    missed = [f"NOT caught by {sign}" for sign, seed in hunt.seeds.items() if seed is None]
    by_history = next(
        (
            e
            for e in entries
            if e.cell == hunt.cell and any(_visible_to_clients(system, s) for s in e.caught_by)
        ),
        None,
    )
    fault_free = [e for e in entries if e.expect == "valid"]
    clean = sum(e.verdict == "valid" for e in fault_free)
    return (
        bug.name,
        str(bug.number),
        bug.defect,
        ", ".join([*(f"{sign} (seed {seed})" for sign, seed in seen), *missed]),
        bug.fault,
        str(hunt.runs) if hunt.caught else f"more than {hunt.runs}",
        _verdict_without_trace(folder / by_history.folder / "history.jsonl", by_history.workload)
        if by_history and bug.client_symptom
        else "",
        f"{clean} of {len(fault_free)} valid" if fault_free else "",
    )


def _visible_to_clients(system: System, sign: str) -> bool:
    """Return whether ``sign``, a ``checker:anomaly`` string, can be detected from the history without the trace."""
    return sign.partition(":")[0] not in system.monitors


def _verdict_without_trace(history: Path, workload: str) -> str:
    """Judge the history without the trace, as `splitbrain check --workload` does."""
    _, ops = load_history(history)
    record = Record(ops, options=workloads.get(workload).checker_options)
    return merge([create(name).check(record) for name in checkers_of(workload, ops)])
