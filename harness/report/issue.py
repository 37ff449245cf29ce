"""Describe a failed run in Markdown, for the issue tracker of the system that was tested.

Text from the run appears only in code blocks, or with every word that could be markup in a code span. Escaping with
backslashes would not do: trackers still turn ``@name``, ``#1`` and URLs into mentions and links.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from shlex import quote
from typing import NamedTuple

from checkers import history
from checkers.runs.stats import answers
from harness.diagnosis import prose
from harness.diagnosis.case import Case, of_run
from harness.diagnosis.findings import Findings, findings, of_smallest
from harness.diagnosis.headline import Headline, headline
from harness.errors import UsageError
from harness.report import anomalies
from harness.report.evidence_rows import Row, operation_row
from harness.report.hung_threads import hung_threads
from harness.report.log_excerpts import excerpts, read_lines
from harness.report.tested import tested
from harness.storage import run_reader
from harness.storage.archive import ARCHIVE, TOP, Archive
from harness.storage.redaction import Redactor
from harness.storage.run_reader import Run
from harness.storage.shrunk import FOLDER, read_shrunk
from harness.systems.port import STATEMENT
from splitbrain_io.printable import printable

ROWS_MAX, NODES_MAX, TEXT_MAX, TIMES = 12, 7, 1200, 5
STATEMENTS_MAX, ERRORS_MAX = 50, 4
PLAIN = re.compile(r"""(?!.*(?:www\.|GH-\d))[("']*(?:[^\W_]|[.,'–…%=-])*[)"'.,:;]*""", re.IGNORECASE)  # noqa: RUF001


class Failure(NamedTuple):
    run: Run
    case: Case
    found: Findings
    summary: Headline


def failure(folder: Path) -> Failure:
    """Diagnose the minimized run if there is one, or else this run. Raises UsageError if it has not failed."""
    run = run_reader.read(folder)
    case = of_run(run)
    if smallest := of_smallest(case):
        run = run_reader.read(folder / FOLDER)
    case, found = smallest or (case, findings(case, []))
    if (summary := headline(case, found)) is None:
        raise UsageError(f"export: {folder}: the verdict is {run.verdict}; --issue expects an invalid run")
    return Failure(run, case, found, summary)


class _Writer:
    """Collects paragraphs, which it redacts and makes inert."""

    def __init__(self, redactor: Redactor) -> None:
        self.redactor = redactor
        self.parts: list[str] = []

    def line(self, start: str, text: str) -> None:
        """Add our own ``start`` and any ``text``, unless that is empty."""
        if words := _with_whole_lists(printable(prose.shorten(self.redactor.text(text), TEXT_MAX)).split()):
            self.parts.append(" ".join([start, *(w if PLAIN.fullmatch(w) else _code(w) for w in words)]))

    def block(self, title: str, lines: Iterable[str]) -> None:
        if text := "\n".join(printable(prose.shorten(self.redactor.text(one), TEXT_MAX)) for one in lines):
            fence = _fence(text, 3)
            self.parts += [title, f"{fence}text\n{text}\n{fence}"]


def _with_whole_lists(words: list[str]) -> list[str]:
    """Join the words of each list or mapping into one, for one code span. One that was cut off takes the rest."""
    joined: list[str] = []
    depth = 0
    for word in words:
        if depth:
            joined[-1] += f" {word}"
        else:
            joined.append(word)
        depth = max(0, depth + sum(map(word.count, "[{")) - sum(map(word.count, "]}")))
    return joined


def _fence(text: str, least: int) -> str:
    return "`" * max([least, *(len(run) + 1 for run in re.findall("`+", text))])


def _code(word: str) -> str:
    code = word.rstrip(".,:;") or word
    fence, space = _fence(code, 1), " " * ("`" in code)
    return f"{fence}{space}{code}{space}{fence}{word[len(code) :]}"


def markdown(failed: Failure, archive: Archive) -> str:
    run, case, found, summary = failed
    out, system = _Writer(archive.redactor), tested(run, archive.redactor)
    out.line("#", f"{system.name}: {summary.opening.rstrip('.') or summary.broken[0]}")
    for label, text in (
        ("Promise", summary.promise),
        ("Observed", f"{summary.title} {' '.join(summary.also)}"),
        ("First violated invariant", summary.invariant.text if summary.invariant else ""),
        (
            "Details",
            " ".join([summary.effect, summary.details, *summary.facts, summary.logged or summary.error]),
        ),
        ("Cause", f"{summary.byzantine} {summary.cause}"),
        ("System", system.system),
        ("Version", system.version),
        ("Configuration", system.configuration),
        ("Run", f"{'minimized to ' * case.is_shrunk}{case.size}; workload {run.spec.get('workload')}"),
    ):
        out.line(f"**{label}:**", text)
    out.block("## What happened", summary.event_lines())
    out.block("## Evidence", _evidence(found, case.history_file))
    out.block("## Errors that clients received", _errors(case, found.incidents[0].start))
    out.block("## Threads that hung", hung_threads(run.folder))
    faults = [fault for fault in found.faults if fault.start is not None]
    blamed = {fault.number for fault in found.blamed}
    shown = sorted(sorted(faults, key=lambda f: f.number not in blamed)[:ROWS_MAX], key=lambda f: f.number)
    spans = [f"{prose.span(f.start or 0, f.stop, 3)}  {f.what} ({f.outcome})" for f in shown]
    out.block("## Faults", [*spans, *_more(len(faults) - len(shown))] or ["none"])
    if logs := excerpts(run.folder, found, read_lines(run.folder, found), archive.redactor):
        out.block(
            "## Log lines that passing runs lack", (f"{r.node}: {r.text}  [{r.note}]" for r in logs.leading)
        )
        title = "## Logs around the damage" if logs.is_timed else "## Errors and warnings in the logs"
        out.block(title, (f"{r.when:>8} {r.node or '--'}  {r.text}".strip() for r in logs.around))
    commands = [f"{node}: {command}" for node, command in system.commands]
    out.block("## Nodes", [*commands[:NODES_MAX], *_more(len(commands) - NODES_MAX)])
    for label, text in system.files[:1]:
        out.block("The first configuration file:", [f"# {label}", *text.splitlines()])
    _reproduction(out, run, archive)
    return "\n\n".join(out.parts) + "\n"


def _more(count: int) -> list[str]:
    return [f"… and {count:,} more"] if count > 0 else []


def _errors(case: Case, since: int) -> list[str]:
    """Return the most frequent errors from the time ``since``, each with its count and its last occurrence."""
    if case.history_file is None:
        return []
    counts: Counter[str] = Counter()
    last = {}
    with suppress(OSError, history.MalformedHistoryError):
        for op in history.read(case.history_file):
            match op.error:
                case [_, str(text)] | str(text) if text and op.time >= since and not answers(op):
                    kind = re.sub(r"\d+", "", text.partition(STATEMENT)[0])
                    counts[kind] += 1
                    last[kind] = f"last for {op.f} at {prose.seconds(op.time)} s: {text}"
    return [f"{prose.count(count, 'time')}, {last[kind]}" for kind, count in counts.most_common(ERRORS_MAX)]


def _evidence(found: Findings, history_file: Path | None) -> Iterator[str]:
    """Yield the checker's explanation of the worst anomaly, and the operations and events that it cites."""
    incident = found.incidents[0]
    card = anomalies.card(incident, history_file)
    rows: list[Row] = card.rows or [operation_row(o, frozenset()) for o in incident.damage.writes]
    kept = sorted(range(len(rows)), key=lambda n: (not rows[n].impossible, min(n, len(rows) - 1 - n)))[
        :ROWS_MAX
    ]
    yield from (*card.explanation[:ROWS_MAX], *card.traceback[-ROWS_MAX:], *[""] * bool(rows))
    for row in (rows[number] for number in sorted(kept)):
        who = f"client {row.process} to {row.node}" if row.process and row.node else row.node or row.process
        what = " ".join(filter(None, (row.what, row.key and f"key {row.key}", prose.shorten(row.value, 200))))
        outcome = f" -> {row.outcome}" if row.outcome else ""
        yield f"{row.when}  {who}: {what}{outcome}{'  <- impossible' * row.impossible}"
    yield from _more(len(rows) - len(kept) + card.rows_left_out)
    for transaction in card.transactions:
        yield ""
        yield f"-- {transaction.name}"
        yield from (f"{statement};" for statement in transaction.statements[:STATEMENTS_MAX])
        yield from _more(len(transaction.statements) - STATEMENTS_MAX)


def _reproduction(out: _Writer, run: Run, archive: Archive) -> None:
    shrunk = read_shrunk(run.folder)
    is_real = not run.traits.is_simulated
    times = f" --times {max(shrunk.repeats, 2) if shrunk else TIMES}" if is_real else ""
    project = archive.project
    steps = [
        *([f"# in a fresh clone of {project.name}, with the archive in its root"] if project else []),
        *([f"git checkout {quote(project.commit)}"] if project else []),
        f"tar xf {ARCHIVE} && cd {TOP}",
        *(["cp -R project/. .. && rm -r project && ln -s .. project"] if project else []),
        *(
            f'mkdir -p {quote(str(Path(place).parent))} && ln -s "$(command -v {quote(path.name)})" {quote(place)}'
            for path, place in archive.links.items()
            if project is None
        ),
        *(
            f"mkdir -p {quote(str(Path(place).parent))} && touch {quote(place)}"
            for place in archive.files_to_fill
        ),
    ]
    if archive.requirements:
        steps.append("pip install -r requirements.txt")
    if run.traits.is_guest:
        steps.append("splitbrain vm build --download")
    if not archive.local_objects:
        at = " --at HEAD" if project and run.spec.get("version") else ""
        steps.append(f"splitbrain replay run{at}{times}")
    elif archive.test_command:
        steps.append(archive.test_command)
    else:
        steps[1:] = ["splitbrain report run"]
    out.block("## To reproduce", steps)
    if project is not None:
        out.block("The replay builds the project with:", str(run.spec.get("build") or "").splitlines())
        if project.has_changes:
            out.line(
                "The run had uncommitted changes.", "Only those to the files in the archive are included."
            )
    versions = f"Splitbrain {run.made_by.get('splitbrain', '')} and Python {run.made_by.get('python', '')}"
    out.line("The run was recorded with", f"{versions}.")
    if is_real:
        rate = (
            f" It recurred in {shrunk.recurred} of {shrunk.reruns} runs." if shrunk and shrunk.reruns else ""
        )
        out.line("Timing varies,", f"so not every replay may fail.{rate}")
    programs = list(archive.files.programs)
    if run.traits.has_containers:
        programs.append("Docker")
    programs += [name if project else Path(name).name for name in archive.programs]
    if project is not None:  # Its build makes the programs that have paths.
        programs = [name for name in programs if "/" not in name]
    own = {"env", *(path.name for path in archive.files.found)}
    out.line("- Install on the PATH:", ", ".join(name for name in dict.fromkeys(programs) if name not in own))
    out.line("- Pull these images, or build them first if they are local:", ", ".join(archive.files.images))
    for place, variables in archive.files_to_fill.items():
        out.line("- Fill in", f"{place}: {', '.join(variables) or 'its content is not included'}")
    used = {name for launch in archive.launches.values() for name in launch.variables}
    names = sorted({*used, *archive.files.variables, *archive.files.read_variables()})
    out.line("- Set these variables as needed; their values are not included:", ", ".join(names))
    for note in archive.notes[: 2 * ROWS_MAX]:
        out.line("- Note:", note)
    out.line("- Note:", " ".join(_more(len(archive.notes) - 2 * ROWS_MAX)))
