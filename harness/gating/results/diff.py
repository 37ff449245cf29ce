"""The difference between the two versions for the gate's report, with the lines that its findings blame."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from difflib import SequenceMatcher
from pathlib import Path
from typing import Literal

import msgspec

from harness.diagnosis import prose
from harness.gating.answers import Finding, SourceRange
from harness.gating.versions.change import Change
from harness.gating.versions.changed_files import ChangedFiles
from harness.storage.redaction import PRIVATE_KEY, Redactor
from splitbrain_io.printable import printable

CONTEXT = 3
LINES_MAX, WIDTH_MAX, BYTES_MAX = 1500, 200, 500_000
"""how many lines a report shows besides those around harmful ones; how much of a line; and the largest file"""


class DiffLine(msgspec.Struct, omit_defaults=True):
    """A line with its number in the base and in the change; 0 where it is absent."""

    sign: Literal["+", "-", " "]
    old: int
    new: int
    text: str
    is_harmful: bool = False


class FileDiff(msgspec.Struct, omit_defaults=True):
    name: str
    hunks: list[list[DiffLine]] = []
    omitted: str = ""
    """why some or all of its hunks are missing"""

    @property
    def is_harmful(self) -> bool:
        return any(map(_has_harm, self.hunks))


def of_change(change: Change, outputs: Collection[Path], findings: Iterable[Finding]) -> list[FileDiff]:
    """Compare the working tree with the base's commit. ``outputs`` are the gate's own files."""
    files = ChangedFiles(change, outputs)
    harmful = [place for finding in findings if finding.stops for place in finding.places]
    private = set(files.private()).difference(place.file for place in harmful)
    names = [name for name in (*files.changed, *files.skipped) if name not in private]
    shown = differences([(name, files.old.get(name), files.new.get(name)) for name in names], harmful)
    why = "not shown, because it is not committed, and may hold credentials"
    return [*shown, *(FileDiff(printable(name), omitted=why) for name in sorted(private))]


def differences(
    versions: Sequence[tuple[str, Path | None, Path | None]], harmful: Collection[SourceRange]
) -> list[FileDiff]:
    """Compare each named file of the base with that of the change. Those with harmful lines come first."""
    blamed = {place.file for place in harmful}
    redactor = Redactor([])
    room = LINES_MAX
    found = []
    for name, old, new in sorted(versions, key=lambda one: one[0] not in blamed):
        file = FileDiff(printable(name))
        found.append(file)
        if room <= 0 and name not in blamed:
            file.omitted = "not shown, because the change is too long"
        elif (before := _lines(old)) is None or (after := _lines(new)) is None:
            file.omitted = "not shown, because it is a link, large, private or no text"
        else:
            for hunk in _hunks(before, after, [place for place in harmful if place.file == name]):
                if len(hunk) > room and not _has_harm(hunk):
                    file.omitted = "not shown in full, because the change is too long"
                    continue
                room -= len(hunk)
                file.hunks.append([_safe(line, redactor) for line in hunk])
    return found


def _has_harm(hunk: Sequence[DiffLine]) -> bool:
    return any(line.is_harmful for line in hunk)


def _safe(line: DiffLine, redactor: Redactor) -> DiffLine:
    text = redactor.text(line.text[: 10 * WIDTH_MAX].expandtabs(4))
    return msgspec.structs.replace(line, text=printable(prose.cut(text, WIDTH_MAX)))


def _lines(file: Path | None) -> list[str] | None:
    """Return the lines of a file, which may be absent; None if they cannot be shown."""
    if file is None:
        return []
    try:
        if file.is_symlink() or file.stat().st_size > BYTES_MAX:
            return None
        content = file.read_bytes()
        is_shown = b"\0" not in content and not PRIVATE_KEY.search(content.decode())
        return [line.decode() for line in content.splitlines()] if is_shown else None
    except (OSError, UnicodeDecodeError):
        return None


def _hunks(
    before: Sequence[str], after: Sequence[str], harmful: Sequence[SourceRange]
) -> Iterator[list[DiffLine]]:
    def is_blamed(numbers: range) -> bool:
        return any(place.first <= number <= place.last for place in harmful for number in numbers)

    for group in SequenceMatcher(None, before, after).get_grouped_opcodes(CONTEXT):
        hunk = []
        for tag, old_start, old_stop, new_start, new_stop in group:
            removed, added = range(old_start + 1, old_stop + 1), range(new_start + 1, new_stop + 1)
            if tag == "equal":
                hunk += [
                    DiffLine(" ", old, new, after[new - 1]) for old, new in zip(removed, added, strict=True)
                ]
                continue
            # A place is in the working tree. For a deletion, it is next to the gap.
            is_harmful = is_blamed(added or range(new_start, new_start + 2))
            is_whole = is_harmful and all(is_blamed(range(new, new + 1)) for new in added)
            hunk += [DiffLine("-", old, 0, before[old - 1], is_whole) for old in removed]
            hunk += [DiffLine("+", 0, new, after[new - 1], is_blamed(range(new, new + 1))) for new in added]
        yield hunk
