"""Makes the diff that the gate's report shows, and marks the lines that a failure is blamed on as harmful."""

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
from harness.storage.redaction import PRIVATE_KEY, Redactor, is_private_file
from splitbrain_io.printable import printable

CONTEXT_LINES = 3
"""A hunk shows this many unchanged lines before and after the changed ones."""
LINES_MAX = 1500
"""The diff has at most this many lines, except that a hunk with a harmful line is always shown."""
WIDTH_MAX = 200
"""A line is cut to this many characters."""
REDACTED_WIDTH_MAX = 10 * WIDTH_MAX
"""Secrets are redacted in this much of a line before it is cut, so that the cut does not leave half of one."""
BYTES_MAX = 500_000
"""A file of more bytes than this is not shown."""
TAB_WIDTH = 4


class DiffLine(msgspec.Struct, omit_defaults=True):
    """An added, removed or unchanged line."""

    sign: Literal["+", "-", " "]
    old: int
    """This is the line's number in the base, or 0 if the line was added."""
    new: int
    """This is the line's number in the working tree, or 0 if the line was removed."""
    text: str
    is_harmful: bool = False


class FileDiff(msgspec.Struct, omit_defaults=True):
    """The changes to one file."""

    name: str
    hunks: list[list[DiffLine]] = []
    omitted: str = ""
    """If some or all of the file's hunks are left out, this says why."""

    @property
    def is_harmful(self) -> bool:
        return any(_has_harmful_line(hunk) for hunk in self.hunks)


def of_change(change: Change, outputs: Collection[Path], findings: Iterable[Finding]) -> list[FileDiff]:
    """Return the diff of the working tree against the base's commit, without the gate's own ``outputs``."""
    files = ChangedFiles(change, outputs)
    harmful = [place for finding in findings if finding.stops for place in finding.places]
    blamed_files = {place.file for place in harmful}
    private = set(files.private()) - blamed_files
    names = [name for name in (*files.changed, *files.skipped) if name not in private]
    versions = [(name, files.old.get(name), files.new.get(name)) for name in names]
    shown = differences(versions, harmful)
    reason = "not shown, because it is not committed, and may hold credentials"
    hidden = [FileDiff(printable(name), omitted=reason) for name in sorted(private)]
    return shown + hidden


def differences(
    versions: Sequence[tuple[str, Path | None, Path | None]], harmful: Collection[SourceRange]
) -> list[FileDiff]:
    """Return the diff of each file, beginning with the files that have harmful lines.

    ``versions`` has each file's name, its path in the base and its path in the working tree. A path is None if
    that version lacks the file.
    """
    blamed_files = {place.file for place in harmful}
    redactor = Redactor([])
    lines_left = LINES_MAX
    diffs = []
    for name, old_path, new_path in sorted(versions, key=lambda version: version[0] not in blamed_files):
        diff = FileDiff(printable(name))
        diffs.append(diff)
        if lines_left <= 0 and name not in blamed_files:
            diff.omitted = "not shown, because the change is too long"
            continue
        before = _read_lines(old_path)
        after = _read_lines(new_path)
        if before is None or after is None:
            diff.omitted = "not shown, because it is a link, large, private or no text"
            continue
        harmful_in_file = [place for place in harmful if place.file == name]
        for hunk in _hunks(before, after, harmful_in_file):
            if len(hunk) > lines_left and not _has_harmful_line(hunk):
                diff.omitted = "not shown in full, because the change is too long"
                continue
            lines_left -= len(hunk)
            diff.hunks.append([_sanitized(line, redactor) for line in hunk])
    return diffs


def _has_harmful_line(hunk: Sequence[DiffLine]) -> bool:
    return any(line.is_harmful for line in hunk)


def _sanitized(line: DiffLine, redactor: Redactor) -> DiffLine:
    """Return the line without secrets and control characters, and cut to the report's width."""
    expanded = line.text[:REDACTED_WIDTH_MAX].expandtabs(TAB_WIDTH)
    redacted = redactor.text(expanded)
    shortened = prose.cut(redacted, WIDTH_MAX)
    return msgspec.structs.replace(line, text=printable(shortened))


def _read_lines(file: Path | None) -> list[str] | None:
    """Return the lines of a file, or None if they cannot be shown. An absent file has no lines."""
    if file is None:
        return []
    try:
        if file.is_symlink() or is_private_file(file.name) or file.stat().st_size > BYTES_MAX:
            return None
        content = file.read_bytes()
        is_binary = b"\0" in content
        if is_binary or PRIVATE_KEY.search(content.decode()):
            return None
        return [line.decode() for line in content.splitlines()]
    except OSError, UnicodeDecodeError:
        return None


def _hunks(
    before: Sequence[str], after: Sequence[str], harmful: Sequence[SourceRange]
) -> Iterator[list[DiffLine]]:
    """Yield the hunks of a unified diff between two versions of a file."""
    for opcodes in SequenceMatcher(None, before, after).get_grouped_opcodes(CONTEXT_LINES):
        hunk = []
        for tag, old_start, old_stop, new_start, new_stop in opcodes:
            # The opcodes count lines from 0, and line numbers begin at 1.
            old_numbers = range(old_start + 1, old_stop + 1)
            new_numbers = range(new_start + 1, new_stop + 1)
            if tag == "equal":
                for old, new in zip(old_numbers, new_numbers, strict=True):
                    hunk.append(DiffLine(" ", old, new, after[new - 1]))
                continue
            is_removal_harmful = _is_removal_harmful(new_numbers, harmful)
            hunk += [DiffLine("-", old, 0, before[old - 1], is_removal_harmful) for old in old_numbers]
            hunk += [DiffLine("+", 0, new, after[new - 1], _is_blamed(new, harmful)) for new in new_numbers]
        yield hunk


def _is_removal_harmful(replacement: range, harmful: Sequence[SourceRange]) -> bool:
    """Return whether removed lines are harmful, given the numbers of the lines that replace them.

    A finding can blame only lines of the working tree. Removed lines therefore count as harmful if their whole
    replacement is blamed. If nothing replaces them, a line next to the gap must be blamed.
    """
    if replacement:
        return all(_is_blamed(number, harmful) for number in replacement)
    after_gap = replacement.start
    return _is_blamed(after_gap - 1, harmful) or _is_blamed(after_gap, harmful)


def _is_blamed(line_number: int, harmful: Sequence[SourceRange]) -> bool:
    return any(place.first <= line_number <= place.last for place in harmful)
