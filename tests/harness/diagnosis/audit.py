"""Checks the times, values and claims of a summary against a run's raw files, without the diagnosis's code."""

from __future__ import annotations

import json
import re
from pathlib import Path
from urllib.parse import parse_qsl

from checkers.requests import SETUP_CLIENT
from harness.diagnosis.headline import HEADING_MAX

MS = 1_000_000
TIME = re.compile(r"\b\d+\.\d{3}\b")
NAME_OR_NUMBER = re.compile(r"\bn?\d+\b")
JARGON = re.compile(r"\b(spreading|growth|bite|allowance|step:rounds|request:retry|c\d+:\d+)\b|\d\.\d{4}")
KINDS = {"read": "read", "get": "read"} | dict.fromkeys(("write", "put", "delete", "cas", "add"), "write")
STEP_WORDS = {
    "cut": "cut off",
    "cut-one-way": "blocked",
    "hold": "held back",
    "release": "late",
    "repeat": "again",
    "stall": "stalled",
    "kill": "killed",
    "power-loss": "lost power",
}


def lines_of(path: Path) -> list[dict]:
    return [json.loads(line) for line in path.read_text("utf-8").splitlines()] if path.exists() else []


def times_in(text: str) -> set[int]:
    return {int(time.replace(".", "")) for time in TIME.findall(text)}


def values_in(text: str) -> set[str]:
    return set(NAME_OR_NUMBER.findall(re.sub(r"(?<=\d),(?=\d{3})", "", TIME.sub("", text))))


class Audit:
    """The record of one run."""

    def __init__(self, run: Path) -> None:
        self.history = lines_of(run / "history.jsonl")
        self.trace = lines_of(run / "trace.jsonl")
        self.messages = lines_of(run / "messages.jsonl")
        results = json.loads((run / "results.json").read_text())["results"]
        self.anomalies = [a for r in results if r["verdict"] == "invalid" for a in r["anomalies"]]
        self.faults = {}
        for op in self.history:
            if op["process"] == "nemesis" and "fault" in op["value"]:
                self.faults.setdefault(op["value"]["fault"], []).append(op)

    def unsupported(self, told) -> list[str]:
        """Return the statements of the summary ``told`` that the record does not support."""
        text = "\n".join([*told.lines(), *told.facts])
        wrong = [f"nothing happened at {ms} ms" for ms in times_in(text) - self._times()]
        wrong += [f"jargon: {found[0]}" for found in JARGON.finditer(text)]
        wrong += [event.text for event in told.events if not self._has(event)]
        return wrong + [claim for claim, holds in self._claims(told) if not holds]

    def unsupported_size(self, size: str) -> list[str]:
        """Check the size of a minimized run."""
        operations = sum(op["type"] == "invoke" for op in self.history)
        stated = re.fullmatch(
            r"(\d+) operations? .* (\d+) faults?", size.replace(",", "").replace("no f", "0 f")
        )
        return [] if (int(stated[1]), int(stated[2])) == (operations, self._injected()) else [size]

    def misplaced(self, steps) -> list[str]:
        """Return the marks of invariants in a diagram that are not on the step in which the trace has them."""
        failed = {(line["node"], line["step"]) for line in self.trace if line["kind"] == "invariant"}
        others = (step for step in steps if (step.node, step.number) not in failed)
        return [mark for step in others for mark in step.marks if ": invariant " in mark]

    def _injected(self) -> int:
        begun = [ops for ops in self.faults.values() if ops[0]["value"]["phase"] == "start"]
        scripts = [ops[-1]["value"].get("evidence", {}).get("steps") for ops in begun]
        return sum(1 if steps is None else sum(one["do"] in STEP_WORDS for one in steps) for steps in scripts)

    def _times(self) -> set[int]:
        times = [line["time"] for line in (*self.history, *self.trace)]
        times += [line.get(name) or 0 for line in self.messages for name in ("time_ns", "sent_ns")]
        for ops in self.faults.values():
            detail = ops[0]["value"].get("detail", {})
            length = detail.get("down_ms", detail.get("delay_ms", 0)) * MS
            times += [time + later for time, _ in self._acts(ops) for later in (0, length)]
        for data in (anomaly.get("data", {}) for anomaly in self.anomalies):
            stated = [time for name, time in data.items() if name.endswith("_ns") and time]
            times += [time + later for time in stated for later in (0, data.get("allowance_ns", 0))]
        return {time // MS for time in times}

    def _acts(self, ops):
        """Yield each time at which a fault acted, with the words that a sentence about that must have."""
        since = ops[0]["value"].get("since", ops[0]["time"])
        evidence = ops[-1]["value"].get("evidence", {})
        for step in evidence.get("steps", ()):
            named = " ".join(step.get(field, "") for field in ("node", "peer", "name")).split()
            yield since + step["at_us"] * 1000, [STEP_WORDS.get(step["do"], "no fault"), *named]
        for strike in evidence.get("strikes", ()):
            yield strike["time_ns"], [strike["node"]]
        if "steps" in evidence:
            return  # a script is no fault by itself
        yield since, [ops[0]["f"]]
        yield from ((e["time"], [ops[0]["f"]]) for e in self.trace if since <= e["time"] <= ops[0]["time"])

    def _has(self, event) -> bool:
        address = dict(parse_qsl(event.link.removeprefix("#")))
        if "op" in address:
            return self._has_operation(event, *self._operation(int(address["op"])))
        if "fault" in address:
            acts = self._acts(self.faults[int(address["fault"])])
            return any(time == event.time and all(w in event.text for w in words) for time, words in acts)
        if "event" in address:
            line = self.trace[int(address["event"])]
            recorded = set(re.findall(r"\d+", json.dumps(line))) | values_in(json.dumps(line))
            is_counted = line["kind"] in ("append", "decide", "heard")  # with derived numbers
            return line["time"] == event.time and (is_counted or values_in(event.text) <= recorded)
        return self._has_moment(event)

    def _has_moment(self, event) -> bool:
        now = [line for line in (*self.history, *self.trace) if line["time"] == event.time]
        with_ids = event.text.replace("client ", "c").replace("Splitbrain", SETUP_CLIENT)
        inputs = [line for line in self.messages if line.get("time_ns") == event.time]
        if said := re.match(r"(\w+) became (\w+) in (\w+) (\d+)", event.text):
            roles = [line["data"] for line in now if line.get("kind") == "role" and line["node"] == said[1]]
            return any((role["role"], role[said[3]]) == (said[2], int(said[4])) for role in roles)
        if said := re.match(r"(\w+) received the \w+ (\S+) from (\w+)", with_ids):
            return any((one.get("dst"), one.get("type"), one.get("src")) == said.groups() for one in inputs)
        if said := re.match(r"The timer (\S+) fired on (\w+)", event.text):
            return any((one.get("type"), one.get("src")) == said.groups() for one in inputs)
        return bool(now) or "lasted" in event.text

    def _operation(self, index):
        invoke = self.history[index]
        return invoke, next(
            (op for op in self.history[index + 1 :] if op["process"] == invoke["process"]), invoke
        )

    def _has_operation(self, event, invoke, done) -> bool:
        text = re.split(r"; no |, whose |, but not | also lacked | and \d+ more", event.text)[0]
        is_sent = bool(re.search("was sent|began", text))
        dated, other = (invoke, done) if is_sent else (done, invoke)
        fields = [
            op.get(name) for op in (invoke, done) for name in ("process", "key", "value", "node", "error")
        ]
        result = done.get("value")
        if isinstance(result, list):
            fields.append(len(result))
        returned = re.search(r"returned (null|-?\d+)(\.$| \()", text)
        lacked = re.search(r"(?:but not|lacked) (\d+)", event.text)
        checks = (
            dated["time"] == event.time,
            times_in(text) <= {other["time"] // MS},
            values_in(text) <= values_in(json.dumps(fields)),
            is_sent or bool(re.search(r"\b(failed|ended)\b", text)) == (done["type"] != "ok"),
            not returned or json.loads(returned[1]) == result,
            not lacked or int(lacked[1]) not in (result or ()),
        )
        return all(checks)

    def _claims(self, told):
        yield "the heading fits", len(told.heading) <= HEADING_MAX
        times = [event.time for event in told.events]
        yield "the events are in order", times == sorted(times)
        if failed := [line["time"] for line in self.trace if line["kind"] == "invariant"]:
            leading = [told.invariant] if told.invariant else [e for e in told.events if "event=" in e.link]
            yield "the first invariant leads", bool(leading) and leading[-1].time <= failed[0]
        if told.invariant:
            yield told.invariant.text, max(times_in(told.invariant.text)) == told.invariant.time // MS
        if "No fault was injected" in told.cause:
            yield told.cause, not self._injected()
        if "healed" in " ".join(told.lines()):
            yield "a fault was healed", bool(self._injected())
        yield "the heading is not repeated", bool(told.name) or told.heading not in told.lead
        if "No wrong response" in told.details:
            yield told.details, not any(anomaly.get("op_indexes") for anomaly in self.anomalies)
        if said := re.search(r"summary lists (\d+)", told.unlisted):
            yield told.unlisted, int(said[1]) == sum("#fault" in event.link for event in told.events)
        yield from self._claims_about_responses(told)

    def _claims_about_responses(self, told):
        shown = [self._operation(int(e.link[4:])) for e in told.events if e.link.startswith("#op=")]
        served = [op for op in self.history if op["type"] == "ok"]
        if said := re.search(r"began ([\d.]+) (ms|s) after", told.details):
            unit = MS if said[2] == "ms" else 1000 * MS
            gaps = [(later["time"] - done["time"]) / unit for later, _ in shown for _, done in shown]
            yield told.details, any(abs(gap - float(said[1])) <= max(0.1, gap / 100) for gap in gaps)
        if told.name == "lost write":
            last = {op["node"]: op.get("value") or [] for op in served if op["f"] == "read"}
            lost = [a["data"]["element"] for a in self.anomalies if "element" in a.get("data", {})][:1]
            yield told.title, bool(lost) and not any(lost[0] in value for value in last.values())
        if said := re.search(r"(\w+) served no (\w+)s in (\S+) s", told.title):
            since, until = sorted(times_in(said[3]))
            during = [op for op in served if since < op["time"] // MS < until]
            yield (
                told.title,
                not any(
                    said[1] in ("cluster", op["node"]) and said[2] in ("request", KINDS.get(op["f"]))
                    for op in during
                ),
            )
