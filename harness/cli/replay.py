"""``splitbrain replay``: repeats a recorded run and compares the result with the original."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from pathlib import Path
from typing import Annotated
lazy import pdb  # noqa: T100

import typer

from checkers.result import SEVERITY, Result, Verdict
from harness.campaigns.runner import read_state
from harness.checking.verdicts import STYLES, checker_lines
from harness.cli import guest_replay
from harness.cli.common import DEFAULT_STORE, StoreOption, VerboseOption, detail, open_store, say, say_error
from harness.cli.gate_versions import with_gate_versions
from harness.cli.run_flags import one_of_envs
from harness.cli.run_output import say_failures, say_lines, say_report
from harness.diagnosis import message_flow
from harness.diagnosis.case import of_run
from harness.diagnosis.findings import findings
from harness.diagnosis.run_summary import main_reason
from harness.errors import FAILED, VERDICT_CODES, UsageError
from harness.planning import working_build
from harness.planning.spec import SECOND, EnvName, RunSpec
from harness.planning.traits import traits_of
from harness.report import run_report
from harness.running.replay import (
    Difference,
    Replayed,
    changed_files,
    in_original_directory,
    load_spec,
    recorded_verdict,
)
from harness.running.replay import replay as again
from harness.storage import project_commit, run_reader
from harness.storage.messages_file import REPLY, REQUEST
from harness.storage.run_ids import run_id
from harness.storage.store import RUN_FILE, Store, short_path
from splitbrain_io.progress import say_progress
lazy from harness.failures.known import Known
lazy from harness.failures.systems import system_of
lazy from harness.gating.versions.commit_builds import at_version
lazy from harness.inspecting.inspection import activities, debug_step, record_steps

TIMES_MAX = 1000


def register(app: typer.Typer) -> None:
    app.command("replay")(replay)


def replay(
    context: typer.Context,
    run: Annotated[str, typer.Argument(help="Run id or directory, or `latest`.", metavar="RUN")],
    env: Annotated[
        str | None,
        typer.Option(
            help="Replay the faults in this environment: `sim`, `process`, `docker`, `ssh` or `vm`."
        ),
    ] = None,
    times: Annotated[
        int,
        typer.Option(
            min=1,
            max=TIMES_MAX,
            help="Repeat the run this many times and count the verdicts (real clusters only).",
            metavar="N",
        ),
    ] = 1,
    at: Annotated[
        str | None,
        typer.Option(help="Replay the faults on this commit, which is built as in a gate.", metavar="REF"),
    ] = None,
    store: StoreOption = Path(DEFAULT_STORE),
    messages: Annotated[
        bool,
        typer.Option(
            "--messages", help="Print the messages, writes and crashes, and add them to the report."
        ),
    ] = False,
    heartbeats: Annotated[
        bool, typer.Option("--heartbeats", help="With --messages: do not collapse periodic messages.")
    ] = False,
    no_clients: Annotated[
        bool, typer.Option("--no-clients", help="With --messages: omit client requests and responses.")
    ] = False,
    stop_at: Annotated[
        str | None,
        typer.Option("--break", help="Stop in pdb at this step of a simulated run.", metavar="NODE:STEP"),
    ] = None,
    verbose: VerboseOption = False,
    until: Annotated[
        str | None,
        typer.Option(help="Stop a run of `--env vm` at this time, and open a shell in it.", metavar="TIME"),
    ] = None,
    command: Annotated[
        str | None,
        typer.Option("--run", help="With --until: run this shell command instead.", metavar="COMMAND"),
    ] = None,
    branch: Annotated[
        bool, typer.Option("--branch", help="Find when the failure of a run of `--env vm` became inevitable.")
    ] = False,
) -> int:
    """Repeat a run. Return the exit code of the worst verdict, or 255 if a simulation diverged from its record."""
    place = None if env is None else one_of_envs(env, "replay: --env")
    where = open_store(store.absolute())
    folder = run_folder(where.find(run), where).absolute()
    context.with_resource(with_gate_versions(folder, say if until is None else say_error))
    spec, made_by = load_spec(folder)
    simulated = spec.simulated and (place is None or traits_of(place).is_simulated)
    if at is not None and (messages or branch or (until, command, stop_at) != (None, None, None)):
        raise UsageError("replay: --at cannot be combined with --messages, --break, --until or --branch")
    with in_original_directory(made_by):
        other = None if at is None else at_version(spec, at, say_progress)
        if other is None:
            working_build.rebuild(spec)
    if until is not None or command is not None or branch:
        if (place, times, messages, stop_at) != (None, 1, False, None):
            raise UsageError("replay: --until and --branch cannot be combined with another way to replay")
        with in_original_directory(made_by):
            return guest_replay.explore(folder, until, command, is_branching=branch)
    if stop_at is not None:
        return _debug(folder, stop_at, is_plain=(simulated, messages, times) == (True, False, 1))
    if simulated and times > 1:
        raise UsageError(
            "replay: --times applies only to runs on real clusters; a simulated run always repeats byte for byte"
        )
    if (heartbeats or no_clients) and not messages:
        flag = "--heartbeats" if heartbeats else "--no-clients"
        raise UsageError(f"replay: {flag} requires --messages")
    if messages and (place is not None or times > 1):
        raise UsageError(
            "replay: --messages shows the original run and cannot be combined with --env or --times"
        )
    say(f"seed {spec.seed}: {short_path(folder)}")
    if tested := project_commit.recorded(made_by):
        detail(f"the original run tested {tested}")
    if at is not None:
        say(f"the replay tests {at}")
    else:
        _say_which_code(spec.version, changed_files(made_by))
    with in_original_directory(made_by):
        if messages:
            return _print_messages(
                folder, where, fold=not heartbeats, clients=not no_clients, verbose=verbose
            )
        if times > 1:
            return _count_verdicts(folder, where, place, times, other, verbose=verbose)
        result = again(folder, where, place, other=other)
        if result.failures:
            known = Known.load(where)
            say_failures(known, known.identified(system_of(spec), result.failures))
    _say_checkers(result.results, verbose=verbose)
    return _say_simulated(result, folder) if simulated and at is None else _say_real(result)


def _say_verdict(result: Replayed) -> None:
    say(f"verdict: recorded {result.recorded or 'none'}, replayed {result.replayed}", STYLES[result.replayed])
    if reason := main_reason(result.results, result.replayed):
        say_lines([reason], "bold")


def _say_simulated(result: Replayed, folder: Path) -> int:
    """Say whether a simulation repeated its record, and return the exit code."""
    if not result.identical:  # the stored report shows another run
        code = _report_divergence(result)
        _say_verdict(result)
        return code
    sums = {name: value for name, value in result.sums.items() if value}
    for name, value in sums.items():
        detail(f"{name} has the SHA-256 {value}")
    say(f"identical: {', '.join(sums)}")
    page = folder / "report.html"
    if result.restored:
        detail(f"restored: {', '.join(result.restored)}")
        run_report(folder)
    _say_verdict(result)
    if page.is_file():
        say_report(short_path(page))
    return VERDICT_CODES[result.replayed]


def _say_real(result: Replayed) -> int:
    """Say how a run on a real cluster was repeated, and return the exit code of its verdict."""
    if result.identical is not None:
        guest_replay.say_comparison(result)
    elif result.recorded != result.replayed and not result.spec.simulated:
        say(
            "one replay is not conclusive, because timing varies on a real cluster; use --times 10 to "
            "repeat it and count the verdicts"
        )
    if result.spec.simulated:
        how = "in simulation"
    elif result.spec.traits.is_guest:
        how = "in the guest"
    else:
        how = f"in real time ({result.spec.env})"
    say(f"replayed the fault schedule {how}")
    _say_verdict(result)
    say_report(short_path(Path(result.folder, "report.html")))
    return VERDICT_CODES[result.replayed]


def _say_which_code(version: str | None, changed: Sequence[str]) -> None:
    """Say if the replay runs other code than the working tree's, or than the original run did."""
    if version is not None:
        say(f"the nodes run the recorded version instead of the working tree: {version}", "yellow")
    if changed:
        effect = "" if version else "; the replay tests the new version"
        say(f"files changed since that run: {', '.join(changed)}{effect}", "yellow")


def _debug(folder: Path, stop_at: str, *, is_plain: bool) -> int:
    """Stop in pdb where a core begins to handle a step. Return the exit code of the recorded verdict."""
    node, _, step = stop_at.rpartition(":")
    if not node or not step.isdecimal():
        raise UsageError(f"replay: --break: expected NODE:STEP, such as n1:120, got {stop_at!r}")
    if not is_plain:
        raise UsageError("replay: --break needs a simulated run, and neither --messages nor --times")
    with in_original_directory(load_spec(folder)[1]):
        debug_step(folder, node, int(step), pdb.Pdb(nosigint=True).runcall)
    return VERDICT_CODES[recorded_verdict(folder) or "unknown"]


def _say_checkers(results: Sequence[Result], *, verbose: bool) -> None:
    for line, style in checker_lines(results if verbose else ()):
        say(line, style)


def _print_messages(folder: Path, store: Store, *, fold: bool, clients: bool, verbose: bool) -> int:
    """Print the messages of a run, and return the exit code of its recorded verdict."""
    if load_spec(folder)[0].simulated and not (folder / "history.jsonl").is_file():
        again(folder, store)  # restores what a campaign has dropped
    found, case = activities(folder), of_run(run_reader.read(folder))
    record_steps(folder)  # earlier releases stored only the messages
    found = [one for one in found if clients or one.kind not in (REQUEST, REPLY)]
    say("\n".join(message_flow.lines(message_flow.with_faults(found, findings(case, [])), fold=fold)))
    _say_checkers(case.results, verbose=verbose)
    say(f"verdict: {case.verdict}")
    say(f"report: {run_report(folder)}")
    return VERDICT_CODES[case.verdict]


def _count_verdicts(
    folder: Path, store: Store, env: EnvName | None, times: int, other: RunSpec | None, *, verbose: bool
) -> int:
    """Replay the faults of a run several times, and print each outcome."""
    verdicts: Counter[Verdict] = Counter()
    is_exact = True
    for number in range(1, times + 1):
        result = again(folder, store, env, 0 if is_exact else number, other)
        is_exact = bool(result.identical)  # else a guest would only repeat its first replay
        verdicts[result.replayed] += 1
        reason = main_reason(result.results, result.replayed)
        text = f"{number:>4}  {result.replayed:<7}  run {run_id(Path(result.folder))}  {reason}"
        say_lines([text.rstrip()], STYLES[result.replayed])
        if result.identical is not None:
            guest_replay.say_comparison(result)
        _say_checkers(result.results, verbose=verbose)
    counts = ", ".join(f"{count} {verdict}" for verdict, count in verdicts.most_common())
    say(f"recorded {result.recorded or 'no verdict'}; {times} replays: {counts}")
    return VERDICT_CODES[max(verdicts, key=SEVERITY.__getitem__)]


def _report_divergence(result: Replayed) -> int:
    say(f"NOT identical: {', '.join(result.differing)}", "bold red")
    if result.difference is not None:
        for line in describe(result.difference):
            say(line)
    if result.other_build:
        say("the run was recorded by a different build of splitbrain, so differences are expected")
        return VERDICT_CODES[result.replayed]
    say("this is a bug in splitbrain: the same build and seed must produce identical output", "red")
    return FAILED


def describe(difference: Difference) -> list[str]:
    """Format the first difference between a replay and the original run as lines of text."""
    at = "" if difference.time_ns is None else f", at {difference.time_ns / SECOND:.9f} s"
    lines = [
        f"first difference: {difference.file}, line {difference.line}{at}",
        f"  recorded: {difference.recorded or '(end of file)'}",
        f"  replayed: {difference.replayed or '(end of file)'}",
    ]
    if difference.agreed_step is not None:
        time = (difference.agreed_time_ns or 0) / SECOND
        lines.append(
            f"  the traces agree up to step {difference.agreed_step} "
            f"(state hash {difference.agreed_hash or 0:016x}, {time:.9f} s)"
        )
    return lines


def run_folder(folder: Path, store: Store) -> Path:
    """Return the run to replay. Of a campaign, pick the first invalid or inconclusive run, else the first run."""
    if (folder / RUN_FILE).is_file():
        return folder
    state = read_state(folder)
    runs = state.runs if state else []
    wanted = [e for e in runs if e.verdict != "valid" and not e.failed] or [e for e in runs if not e.failed]
    if not wanted:
        raise UsageError(f"{folder}: this campaign has no run to replay (store: {store.root})")
    say(f"using run {wanted[0].folder} from campaign {state.name if state else folder.name}")
    return folder / wanted[0].folder
