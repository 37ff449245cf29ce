"""Keeps the files of ``--junit`` and ``--summary`` true, however the command ends.

CI publishes them whatever the exit code, so an earlier command's results are replaced before anything can fail.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple
from xml.etree.ElementTree import fromstring

from harness.storage.store import write_atomic
from splitbrain_io.errors import is_among
from splitbrain_io.junit import Outcome, case, document, suite
from splitbrain_io.placeholders import MARK, is_placeholder
from splitbrain_io.printable import printable
from splitbrain_io.stored_files import is_evidence

INPUT_SUFFIXES = (".yaml", ".yml", ".json", ".py")
"""If a flag lacks its value, as in ``run --junit campaign.yaml``, it names a file that must not be replaced."""


class Notice(NamedTuple):
    """Why there is no complete result. ``kind`` is the type of the JUnit error."""

    kind: str
    heading: str
    text: str


UNFINISHED = Notice("unfinished", "No result", "The command was cut off, or is still running.")
INTERRUPTED = Notice("interrupted", "Cut off", "The command was interrupted before it had a verdict.")


class ResultFiles(NamedTuple):
    """The files that a command line names."""

    command: str = ""
    junit: Path | None = None
    summary: Path | None = None

    @classmethod
    def named_in(cls, argv: Sequence[str]) -> ResultFiles:
        """Find them without the parser, which rejects a whole command line for one mistake."""
        named: dict[str, Path] = {}
        others: list[str] = []
        words = iter(argv[1:])
        for word in words:
            flag, has_value, value = word.partition("=")
            if flag in ("-h", "--help", "--dry-run"):
                return cls()
            if flag in ("--junit", "--summary"):
                value = value if has_value else next(words, "")
                if value and not value.startswith("-"):
                    named[flag] = Path(value).absolute()
            elif word == "--arg":  # its value may look like a flag
                others.append(next(words, "").rpartition("=")[2])
            else:
                others += [word, word.rpartition("=")[2]]
        named = {flag: path for flag, path in named.items() if not _may_be_input(path, others)}
        return cls(argv[0], named.get("--junit"), named.get("--summary"))

    def start(self) -> None:
        self._write(UNFINISHED, MARK)

    def fail(self, message: str) -> None:
        self._write(Notice("error", "Error", f"The command ended with an error: {message}"), MARK)

    def interrupt(self) -> None:
        """Say that the command was interrupted, in those files that have no results yet."""
        if self.junit and is_placeholder(self.junit):
            _replace(self.junit, MARK + _junit(self.command, INTERRUPTED, b""))
        if self.summary and is_placeholder(self.summary):
            _replace(self.summary, MARK + _markdown(self.command, INTERRUPTED).encode())

    def interrupt_with(self, junit: bytes, summary: str) -> None:
        """Say that the command was interrupted, above these results so far."""
        self._write(INTERRUPTED, b"", junit, summary)

    def _write(self, notice: Notice, mark: bytes, junit: bytes = b"", summary: str = "") -> None:
        if self.junit:
            _replace(self.junit, mark + _junit(self.command, notice, junit))
        if self.summary:
            _replace(self.summary, mark + f"{_markdown(self.command, notice)}{summary}".encode())


def _may_be_input(path: Path, words: Sequence[str]) -> bool:
    """Return whether a file must stay until the command, which knows its inputs, has accepted it as an output."""
    if path.name.endswith(INPUT_SUFFIXES) or is_among(path, words) or is_evidence(path):
        return True
    with suppress(OSError):  # a campaign may name a program
        if path.is_file():
            with path.open("rb") as file:
                return file.read(4).startswith((b"#!", b"\x7fELF"))
    return False


def _replace(path: Path, content: bytes) -> None:
    with suppress(OSError):  # the command itself rejects a file that it cannot write
        if path.is_file() or not path.exists():
            try:
                write_atomic(path, content)
            except OSError:  # on a full disk, no file is better than an old one
                path.unlink()


def _markdown(command: str, notice: Notice) -> str:
    """Put the text in a code block, where a message from outside is no markup."""
    lines = "".join(f"    {line}\n" for line in printable(notice.text).splitlines())
    return f"## ❌ {notice.heading}: `splitbrain {command}`\n\n{lines}\n"


def _junit(command: str, notice: Notice, so_far: bytes) -> bytes:
    """Return the results so far, if there are any, with a further test that has an error."""
    suites = [*fromstring(so_far)] if so_far else []  # noqa: S314 (our own file)
    ending = case(command, "the command finished", outcome=Outcome("error", notice.text, notice.kind))
    return document(*suites, suite(command, [ending])).encode()
