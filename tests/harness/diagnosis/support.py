"""Checks that each sentence of a summary has its nodes, times and values in the records that it refers to."""

from __future__ import annotations

import json
import re
from functools import cache
from pathlib import Path

MS = 1_000_000
TIME = re.compile(r"(?<![\w.])\d+\.\d{3}(?![\d.])")
NUMBER = re.compile(r"(?<![\w.#])-?\d+(?![\w]|\.\d)")
DERIVED = re.compile(
    r"\d[\d,.]* ?(?:s|ms|µs|%|of|more|cases|times|bytes?|elements?|messages?|operations?|replays?|tasks?|keys?"
    r"|faults|characters)\b|\b(?:of|last|nearest|show|tolerates|entry|entries) [\d,]+|\d+ \(term|\d+ had"
    r"|^\d+ [\w -]+ faults preceded"
)
"""counts and durations, which are computed from the records"""


def unsupported(run: Path, told) -> list[str]:
    """Return what the sentences of the summary ``told`` say beyond their references."""
    wrong = []
    for label, (text, references) in told.sentences():
        records = [record for reference in references for record in _records(run, reference)]
        if not references or None in records:
            wrong.append(f"{label} has no references, or one to nothing: {text}")
            continue
        wrong += [
            f"{label}: {what} is not in the records: {text}" for what in _missing(text, records, told.nodes)
        ]
    return wrong


def _missing(text, records, nodes):
    raw = json.dumps(records, ensure_ascii=False)
    for node in nodes:
        pattern = rf"(?<![A-Za-z0-9]){re.escape(node)}(?![A-Za-z0-9])"
        if re.search(pattern, text) and not re.search(pattern, raw):
            yield node
    times = {time // MS for time in _times(records)}
    times |= {int(time.replace(".", "")) for time in re.findall(r"\d+\.\d{3}", raw)}
    durations = re.sub(r"(?:for|least|limit:) \d+\.\d+ s", "", text)
    yield from (time for time in TIME.findall(durations) if int(time.replace(".", "")) not in times)
    numbers = set(re.findall(r"-?\d+", raw)) | set(re.findall(r"\d+", raw))
    stated = NUMBER.findall(re.sub(r"(?<=\d),(?=\d{3})", "", DERIVED.sub("", TIME.sub("", text))))
    yield from (number for number in stated if number not in numbers)


def _times(records):
    """Return the times in the records, and those that follow from a time and a length in them."""
    names = ("time", "since", "until")
    moments = [value for name, value in _fields(records) if name in names or name.endswith("_ns")]
    lengths = [0]
    for name, value in _fields(records):
        unit = {"down_ms": MS, "delay_ms": MS, "at_us": 1000, "allowance_ns": 1}.get(name)
        lengths += [value * unit] if unit else []
    return {moment + length for moment in set(moments) for length in set(lengths)}


def _fields(value, name=""):
    if isinstance(value, dict):
        for key, part in value.items():
            yield from _fields(part, key)
    elif isinstance(value, list):
        for part in value:
            yield from _fields(part, name)
    elif type(value) is int:
        yield name, value


@cache
def _lines(file: Path, _version: int) -> list[str]:
    return file.read_text("utf-8", errors="replace").split("\n")


def _records(run: Path, reference) -> list:
    file = run / reference.file
    if not file.is_file():
        return [None]
    lines = _lines(file, file.stat().st_mtime_ns)
    if reference.part:
        results = json.loads("\n".join(lines))["results"]
        return [next((result for result in results if result["checker"] == reference.part), None)]
    if not reference.line:
        return ["\n".join(lines)]
    line = "".join(lines[reference.line - 1 : reference.line])
    if file.suffix == ".jsonl":
        return [json.loads(line) if line else None]
    sizes = file.with_name("log-times.json")
    times = [{"time": time} for time, _ in json.loads(sizes.read_text())] if sizes.exists() else []
    return [reference.file, "\n".join(lines[reference.line - 1 :]), *times]
