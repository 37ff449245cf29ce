"""Did the assertions inside the nodes hold? Reads what Antithesis's SDKs write, one file of JSON lines per node.

An SDK writes the first pass and the first failure of each assertion, without a time. It may also list assertions that
have not been reached (``hit`` is false). The message identifies an assertion, on all nodes together.
"""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any, Literal

import msgspec

from checkers.result import Anomaly, Result
from checkers.runs.assertions import Failure, failed
from splitbrain_io.english import count

NAME = "antithesis"
FOLDER = "assertions"
"""in a run's directory; it has a file ``NODE.jsonl`` for each node that wrote something"""
GUARANTEE = "The assertions inside the services hold."
TEXT_MAX, SHOWN_MAX, KEPT_MAX = 200, 5, 20


class _Assertion(msgspec.Struct):
    assert_type: Literal["always", "sometimes", "reachability"]
    message: str
    hit: bool
    must_hit: bool
    condition: bool
    location: dict[str, Any] | None = None
    details: Any = None

    @property
    def is_violated(self) -> bool:
        if self.assert_type == "reachability":
            return self.hit and not self.must_hit
        return self.hit and self.assert_type == "always" and not self.condition


class _Line(msgspec.Struct):
    """Other lines, such as the SDK's version and the program's own events, have other keys."""

    antithesis_assert: _Assertion | None = None


def check_run(run: Path) -> list[Result]:
    """Check the files in a run's directory. There is no result if no node has reported an assertion.

    ``coverage["held"]`` says of each assertion that should hold at least once whether it did.
    """
    problems: list[str] = []
    held: dict[str, bool] = {}
    anomalies: dict[str, Anomaly] = {}
    messages: set[str] = set()
    for path in sorted((run / FOLDER).glob("*.jsonl")):
        for one in _read(path, problems):
            message = _brief(one.message)
            messages.add(message)
            if one.is_violated:
                anomalies.setdefault(message, _anomaly(one, path.stem))
            if one.must_hit:
                holds = one.hit and (one.condition or one.assert_type != "sometimes")
                held[message] = held.get(message, False) or holds
    if not (messages or problems):
        return []
    result = Result("valid", NAME, coverage={"assertions": len(messages), "held": held}, guarantee=GUARANTEE)
    if anomalies:
        result.verdict, result.anomalies = "invalid", list(anomalies.values())[:KEPT_MAX]
    elif problems:  # a line that cannot be read may have been a failure
        more = f" (and {count(len(problems) - 1, 'more line')})" if len(problems) > 1 else ""
        result.verdict, result.why = "unknown", problems[0] + more
    else:
        result.why = never_held(held)
    return [result]


def never_held(held: dict[str, bool]) -> str:
    """Name the assertions that should have held at least once and did not; "" if there are none."""
    missed = [repr(message) for message, holds in held.items() if not holds]
    more = f" and {len(missed) - SHOWN_MAX} more" if len(missed) > SHOWN_MAX else ""
    return f"never reached, or never true: {', '.join(missed[:SHOWN_MAX])}{more}" if missed else ""


def _read(path: Path, problems: list[str]) -> Iterator[_Assertion]:
    try:
        lines = path.read_bytes().split(b"\n")
    except OSError as e:
        problems.append(f"{FOLDER}/{path.name}: {e.strerror}")
        return
    for number, line in enumerate(lines, 1):
        # A process that goes on writing after another has emptied the file leaves a hole of null bytes.
        if not (text := line.decode(errors="replace").strip("\0 \t\r")):
            continue
        try:
            found = msgspec.json.decode(text, type=_Line).antithesis_assert
        except (msgspec.MsgspecError, RecursionError) as e:
            expected = "expected a JSON object from an Antithesis SDK"
            problems.append(
                f"{FOLDER}/{path.name}:{number}: {expected}, got {text[:60]!r} ({_brief(str(e))})"
            )
        else:
            yield from () if found is None else (found,)


def _anomaly(one: _Assertion, node: str) -> Anomaly:
    place = one.location or {}
    where = f"{place['file']}:{place.get('begin_line', '?')}" if place.get("file") else ""
    details = one.details if isinstance(one.details, dict) else {"details": one.details}
    values = {
        _brief(name): _brief(msgspec.json.encode(value).decode())
        for name, value in list(details.items() if one.details is not None else ())[:KEPT_MAX]
    }
    lead = f"an assertion failed in {node}"
    if one.assert_type == "reachability":
        lead = f"code that is declared unreachable ran in {node}"
    return failed(one.message, lead, Failure(_brief(one.message), _brief(where), values=values), node=node)


def _brief(text: str) -> str:
    return " ".join(text.split())[:TEXT_MAX]
