"""Follows a page of the manual, as its reader would.

- A block of code whose first line is a comment with a path is that file.
- A link with the name of a file in a directory of ``examples/`` tells the reader to copy that file.
- In blocks of ``sh``, each line is a command that must return 0, or N if ``# exit N`` follows it.
- The commands must print each line in a block of ``output``, apart from its numbers and what ``...`` stands for.
- A tutorial omits nothing, and is its own golden file: the ``output`` that directly follows a block of ``sh`` is all
  that it prints, apart from what varies. ``SPLITBRAIN_UPDATE_GOLDEN=1`` writes the real output into the page.
- A tutorial's commands that pass print no warning, except for one about a busy machine.
"""

from __future__ import annotations

import os
import re
import shlex
import subprocess
import sys
from pathlib import Path

from tests import golden
from tests.command_line import Call, Called

DOCS = Path(__file__).parents[2] / "docs"

FILE = re.compile(r"^```(?:python|yaml|toml|dockerfile)\n# (\S+)\n(.*?)^```$", re.MULTILINE | re.DOTALL)
COMMANDS = re.compile(r"^```sh\n(.*?)^```$", re.MULTILINE | re.DOTALL)
EXAMPLE = re.compile(r"\[((?:\w+/)*([\w.]+))\]\((\.\./examples/\w+/\2)\)")
OUTPUT = re.compile(r"^```output\n(.*?)^```$", re.MULTILINE | re.DOTALL)
STEP = re.compile(rf"{COMMANDS.pattern}(?:\n\n{OUTPUT.pattern})?", re.MULTILINE | re.DOTALL)
NUMBER = r"\d+([,.]\d+)*"
PLAIN = re.compile(r"splitbrain [\w ,.:=/-]+")
"""a command of ours that needs no shell"""
BUSY_MACHINE = r"(?m)^warning\b.*(overloaded| s late|CPU).*\n"
REAL_RUNS = {
    r"(?m)^(new|open) failure [^;\n]*": r"\1 failure",
    r"(?m)^(run \w+ \(.*?\)).*:$": r"\1",
    r"(?m)(^ +\d+\. .*\n)+": "EVENTS\n",
    r"(?m)^(Effect|Details|Cause|Faults|Log|Also): .*\n": "",
    BUSY_MACHINE: "",
    r"\b(run|fault|node|operation|case)s\b": r"\1",
}
"""what varies on a real cluster: how far a failure shrinks, its proof, the machine's load, and plurals"""


def text(page: str) -> str:
    return (DOCS / page).read_text(encoding="utf-8")


def files(page: str) -> dict[str, str]:
    """Return the files that a page shows, by path."""
    return dict(FILE.findall(text(page)))


def commands(page: str) -> list[str]:
    return "".join(COMMANDS.findall(text(page))).splitlines()


def is_printed(shown: str, output: str) -> bool:
    """Return whether a line of ``output`` contains the line that a page shows."""

    def plain(line: str) -> str:
        return re.sub(NUMBER, "0", " ".join(line.split()))

    pattern = ".*".join(re.escape(plain(part)) for part in shown.split("..."))
    return any(re.search(pattern, plain(line)) for line in output.splitlines())


def warnings(output: str) -> list[str]:
    """Return the warnings in a command's output."""
    return re.findall(r"(?m)^(?:splitbrain: )?warning\b.*", output)


def write(page: str, folder: Path) -> None:
    """Write the files that a page shows, and the examples that it tells the reader to copy."""
    examples = {path: text(source) for path, _, source in EXAMPLE.findall(text(page))}
    for path, content in (examples | files(page)).items():
        (folder / path).parent.mkdir(parents=True, exist_ok=True)
        (folder / path).write_text(content, encoding="utf-8")


def check_output(page: str, output: str) -> None:
    """Assert that ``output`` has each line that the page shows."""
    for shown in "".join(OUTPUT.findall(text(page))).splitlines():
        assert is_printed(shown, output), f"not printed: {shown}\n{output}"


def _execute(line: str, folder: Path, call: Call | None) -> Called:
    if call is not None and PLAIN.fullmatch(line):
        return call(*shlex.split(line)[1:])
    environment = {**os.environ, "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"}
    done = subprocess.run(
        ["sh", "-c", line], cwd=folder, env=environment, capture_output=True, text=True, check=False
    )
    return Called(done.returncode, done.stdout, done.stderr)


def _check_whole_output(page: str, number: int, output: str, varying: dict[str, str]) -> None:
    """Assert that the page shows all the output of its step ``number``."""
    source = text(page)
    step = list(STEP.finditer(source))[number]
    shown, printed = (golden.masked(one, varying | {NUMBER: "0"}) for one in (step[2] or "", output))
    if shown == printed or not golden.is_updating():
        golden.assert_same(DOCS / page, shown, printed)
        return
    output = output.replace(str(DOCS.parent), "PATH_TO_THE_CLONE")
    lines = "".join(f"{line.rstrip()}\n" for line in golden.without_progress(output).splitlines())
    block = f"```sh\n{step[1]}```" + (f"\n\n```output\n{lines}```" if lines else "")
    (DOCS / page).write_text(source[: step.start()] + block + source[step.end() :], encoding="utf-8")


def follow(
    page: str,
    folder: Path,
    call: Call | None = None,
    *,
    campaign_flags: tuple[str, str] = ("", ""),
    varying: dict[str, str] | None = None,
    until: str | None = None,
) -> int:
    """Run the page's commands in a folder, in order. Returns how many there are.

    With ``call``, which must work in that folder, our commands run in this process and need not import everything
    again. ``campaign_flags`` are added to each ``splitbrain run``, to make it shorter: the first if it must pass,
    the second if it must fail.

    With ``varying``, the page is a tutorial. It maps patterns of what varies, besides times, ids and numbers, to what
    stands for them. The output of a step with added flags is not compared. ``until`` is the heading at which to stop.
    """
    source = text(page)
    steps = COMMANDS.findall(source if until is None else source[: source.index(f"\n## {until}\n")])
    outputs = []
    for number, step in enumerate(steps):
        output, is_as_shown = "", True
        for command in step.splitlines():
            line, _, code = command.partition("  # exit ")
            if line.startswith("splitbrain run ") and (flags := campaign_flags[bool(code)]):
                line, is_as_shown = f"{line} {flags}", False
            done = _execute(line, folder, call)
            assert done.code == int(code or 0), f"{command}\n{done.out}{done.err}"
            output += done.out
            if varying is not None and not code:
                assert warnings(re.sub(BUSY_MACHINE, "", done.out + done.err)) == [], command
        if varying is not None and is_as_shown:
            _check_whole_output(page, number, output, varying)
        outputs.append(output)
    if varying is None:
        check_output(page, "".join(outputs))
    return len("".join(steps).splitlines())
