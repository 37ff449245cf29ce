"""Pull requests with one bug among harmless edits, for a store that commits its requests at each tick."""

import sys
import time
from pathlib import Path

import pytest

from harness.diagnosis.severity import signatures
from harness.gating.simulated.cause.explanation import Cause, explain
from harness.gating.versions.edits import edits
from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec
from harness.running.run import Recording
from nemeses.fault import Fault
from tests.text import mentions

STORE = """\
from msgspec import Struct

from splitbrain import (
    KeyValue, Message, Persist, Record, Reply, Request, Roles, SetTimer, Start, System, Timer, builder
)

MS = 1_000_000
SKIPPED = 0


class Unused(Message, frozen=True, tag="unused"):
    pass


class Write(Record, frozen=True, tag="write"):
    body: dict


class Config(Struct):
    tick_ms: int = 10
    replays: bool = True


class Node:
    def __init__(self, node_id, node_ids, config):
        self.config, self.data = config, KeyValue()
        self.token = 0
        self.waiting = []

    def handle(self, event, now):
        match event:
            case Start(recovered):
                self.recover(recovered)
                return [self.tick()]
            case Request():
                self.waiting.append(event)
            case Timer():
                return [*self.flush(), self.tick()]
        return []

    def tick(self):
        delay = self.config.tick_ms * MS
        return SetTimer("tick", delay, delay)

    def recover(self, records):
        for record in records[SKIPPED:]:
            if self.config.replays:
                self.data.apply(record.body)

    def flush(self):
        batch, self.waiting = self.waiting, []
        return [effect for request in batch for effect in self.commit(request)]

    def commit(self, request):
        self.token += 1
        answer = self.data.apply(request.body)
        write = Persist(self.token, (Write(request.body),))
        return [write, Reply(request.client, request.msg_id, answer, after=self.token)]


SYSTEM = System(
    name="store",
    build=builder("store", Node, Config, {}),
    messages=Unused,
    records=Write,
    requests=frozenset({"read", "write", "cas", "txn"}),
    roles=Roles(leader=None, names=("member",)),
    recovery_s=0.1,
)
"""

Replacement = tuple[str, str]


def method(text: str) -> Replacement:
    return "    def flush(", f"    def {text}\n\n    def flush("


FORGETS = ("records[SKIPPED:]", "records[SKIPPED:-8]")
SLOWER = ("tick_ms * MS", "tick_ms * MS * 11 // 10")
REORDERS = ("in batch for", "in reversed(batch) for")
EXTRACTS = [
    ("answer = self.data.apply(request.body)", "answer = self.run(request)"),
    method("run(self, request):\n        return self.data.apply(request.body)"),
]
OPTIONAL_FIELD = [
    ("    body: dict\n", "    body: dict\n    client: str = ''\n"),
    ("Write(request.body)", "Write(request.body, request.client)"),
]
SIGNATURE = [
    ("def tick(self):", "def tick(self, name):"),
    ('("tick",', "(name,"),
    (".tick()", ".tick('tick')"),
]
MOVES = [
    ("        self.token += 1\n", ""),
    (
        "        return [effect for request in batch for effect in self.commit(request)]",
        """\
        effects = []
        for request in batch:
            self.token += 1
            effects += self.commit(request)
        return effects""",
    ),
]
HARMLESS = [*EXTRACTS, *OPTIONAL_FIELD, *SIGNATURE, ("waiting", "queued"), ("delay", "delay_ns")]


def edited(replacements: list[Replacement]) -> str:
    text = STORE
    for old, new in replacements:
        assert old in text
        text = text.replace(old, new)
    return text


def cause_of(directory: Path, change: list[Replacement], base: str = STORE, seconds: float = 120) -> Cause:
    head = edited(change)
    for name, text in (("head", head), ("base", base)):
        (directory / name).mkdir()
        (directory / name / "store.py").write_text(text)
    file = str(directory / "head" / "store.py")
    kill = Fault(start_ms=150, stop_ms=170, family="kill", shape="explicit", target=("n0",))
    spec = RunSpec(system=file, workload="list-append", nodes=1, concurrency=4, faults=[kill], time_limit=0.3)
    spec.quiet, spec.op_timeout, spec.options = 0.0, 0.05, {"short": True}
    recording = Recording(make_plan(spec), None)
    recording.make(None)
    sign = signatures(recording.results())[0]
    changed = edits(file, base.encode(), head.encode())
    return explain(spec, sign, str(directory / "base"), changed, time.monotonic() + seconds)


def lines_of(cause: Cause) -> str:
    return "\n".join(
        line
        for place in cause.places
        for line in Path(place.file).read_text().splitlines()[place.first - 1 : place.last]
    )


def test_names_the_function_its_line_and_the_step(tmp_path):
    cause = cause_of(tmp_path, [FORGETS, SLOWER, *HARMLESS])
    assert cause.names == ["Node.recover"]
    assert lines_of(cause).strip() == "for record in records[SKIPPED:-8]:"  # data
    divergence = cause.divergence
    assert (divergence.node, divergence.is_last_chance) == ("n0", True)
    assert (
        divergence.time_ns >= 170_000_000
    )  # the restart, although the function also runs at the first start
    assert divergence.changed != divergence.base
    assert len(cause.lines()) == 5
    assert mentions(" ".join(cause.lines()), "Node.recover", "store.py", "n0")


@pytest.mark.nightly
@pytest.mark.parametrize(
    ("change", "names"),
    [
        pytest.param(
            [FORGETS, REORDERS],
            ["Node.recover"],
            id="beside-another-change-of-behaviour",
        ),
        pytest.param([FORGETS, *MOVES], ["Node.recover"], id="beside-a-moved-statement"),
        pytest.param([("SKIPPED = 0", "SKIPPED = 8"), *HARMLESS], ["SKIPPED"], id="constant"),
        pytest.param(
            [("bool = True", "bool = False"), SLOWER],
            ["Config.replays"],
            id="default",
        ),
        pytest.param([FORGETS, ("recover(", "restore("), *HARMLESS], ["Node.restore"], id="renamed"),
        pytest.param(
            [
                ("records[SKIPPED:]", "self.kept(records)"),
                method("kept(self, log):\n        return log[SKIPPED:-8]"),
            ],
            ["Node.kept"],
            id="in-a-new-helper",
        ),
        pytest.param(
            [
                ("records[SKIPPED:]", "self.kept(records)[:-8]"),
                method("kept(self, log):\n        return log[SKIPPED:]"),
            ],
            ["Node.recover"],
            id="in-the-caller-of-a-new-helper",
        ),
        pytest.param(
            [
                FORGETS,
                ("recover(self, records)", "recover(self, records, now)"),
                ("recover(recovered)", "recover(recovered, now)"),
            ],
            ["Node.recover"],
            id="with-a-new-parameter",
        ),
        pytest.param(
            [
                ("recover(self, records)", "recover(self, start)"),
                ("recover(recovered)", "recover(event)"),
                ("records[SKIPPED:]", "start.recovered[SKIPPED:-8]"),
            ],
            ["Node.recover"],
            id="in-a-statement-that-needs-a-new-signature",
        ),
        pytest.param(
            [
                ("recover(self, records)", "recover(self, records, end=None)"),
                ("recover(recovered)", "recover(recovered, end=-8)"),
                ("[SKIPPED:]", "[SKIPPED:end]"),
            ],
            ["Node.handle"],
            id="in-an-optional-argument",
        ),
        pytest.param(
            [
                ("self.token = 0", "self.token, self.end = 0, None"),
                ("self.recover(recovered)", "self.end = -8\n                self.recover(recovered)"),
                ("[SKIPPED:]", "[SKIPPED : self.end]"),
            ],
            ["Node.handle", "Node.recover"],
            id="in-new-state",
        ),
        pytest.param(
            [
                ("recover(self, records)", "recover(self, records, end)"),
                ("recover(recovered)", "recover(recovered, -8)"),
                ("[SKIPPED:]", "[SKIPPED:end]"),
            ],
            ["Node.handle", "Node.recover"],
            id="passed-from-a-caller",
        ),
        pytest.param(
            [("records[SKIPPED:]", "records[SKIPPED:] or ()"), ("record.body", "record.text"), *HARMLESS],
            ["Node.recover"],
            id="exception",
        ),
    ],
)
def test_finds_the_bug_wherever_it_is(tmp_path, change, names):
    cause = cause_of(tmp_path, change)
    assert cause.names == names, cause.reason
    assert cause.divergence is not None


@pytest.mark.nightly
def test_a_field_that_is_renamed_in_python_but_not_on_disk_is_set_aside(tmp_path):
    renamed = [
        ("import Struct", "import Struct, field"),
        ("    body: dict\n", "    request: dict = field(name='body')\n"),
        ("record.body)", "record.request)"),
    ]
    assert cause_of(tmp_path, [*renamed, ("SKIPPED = 0", "SKIPPED = 8")]).names == ["SKIPPED"]


@pytest.mark.nightly
def test_an_edit_that_cannot_be_reverted_does_not_hide_the_cause(tmp_path):
    # Mixtures keep the working tree's order of definitions, in which the base's value of FIRST is undefined.
    base = edited([("SKIPPED = 0", "SKIPPED = 0\nFIRST = SKIPPED")])
    change = [("SKIPPED = 0", "FIRST = 0\nSKIPPED = 0"), FORGETS]
    assert cause_of(tmp_path, change, base).names == ["Node.recover"]


@pytest.mark.nightly
def test_a_deleted_override_is_named(tmp_path):
    forgetful = [FORGETS, ("class Node:", "class Core:")]
    subclass = "class Node(Core):\n    pass\n{}\n\nSYSTEM = "
    override = "    def recover(self, records):\n        super().recover((*records, *[None] * 8))\n"
    base = edited([*forgetful, ("SYSTEM = ", subclass.format(override))])
    cause = cause_of(tmp_path, [*forgetful, ("SYSTEM = ", subclass.format(""))], base)
    assert cause.names == ["Node.recover"]


@pytest.mark.nightly
def test_shows_the_exception_that_the_change_raises(tmp_path):
    cause = cause_of(tmp_path, [("record.body", "record.text")])
    assert mentions(cause.divergence.changed, "AttributeError")
    assert mentions(cause.divergence.base, "tick")


@pytest.mark.nightly
def test_a_change_of_timing_that_exposes_an_older_bug_is_not_blamed(tmp_path):
    # After the restart at 170 ms the base ticks at 180 and 190 ms, and the change at 181 ms.
    older = (
        "case Timer():",
        "case Timer():\n                assert not 181 <= now.wall_ns // MS % 1000 <= 185",
    )
    cause = cause_of(tmp_path, [older, SLOWER], edited([older]))
    assert mentions(cause.reason, "older"), cause.reason
    assert not cause.names
    assert not cause.places


def test_names_nothing_if_the_base_fails_too(tmp_path):
    cause = cause_of(tmp_path, [FORGETS, *HARMLESS], edited([FORGETS]))
    assert not cause.names
    assert len(cause.lines()) == 1


def test_names_nothing_without_time(tmp_path):
    cause = cause_of(tmp_path, [FORGETS], seconds=0)
    assert not cause.names
    assert mentions(cause.reason, "time")


@pytest.mark.nightly
def test_leaves_no_trace_in_the_process_or_the_working_tree(tmp_path):
    finders = list(sys.meta_path)
    assert cause_of(tmp_path, [FORGETS, *HARMLESS]).names
    assert sys.meta_path == finders
    files = [str(vars(module).get("__file__")) for module in list(sys.modules.values())]
    assert not [file for file in files if "splitbrain-cause-" in file]
    assert [file.read_text() for file in (tmp_path / "head").glob("*.py")] == [edited([FORGETS, *HARMLESS])]
