"""``splitbrain check`` gives no verdict on evidence that it ignored."""

from __future__ import annotations

import csv
import json
import re
import shlex
from collections.abc import Callable
from pathlib import Path
from random import Random  # noqa: TID251 - seeded, and it decides only which histories are tried
from typing import Any

import pytest

from harness.checking.checker_choice import judge
from harness.checking.request import Found, Request
from harness.errors import UsageError
from tests.command_line import Call
from tests.harness.cli.steps import Records, Step, events
from tests.sample_size import sized

REGISTER: list[Step] = [
    ("write", "a", 1, 1),
    ("write", "b", 2, 2),
    ("read", "a", None, (1,)),
    ("read", "b", None, (2,)),
]
CAS: list[Step] = [*REGISTER, ("cas", "a", [1, 3], [1, 3]), ("read", "a", None, (3,))]
STORE: list[Step] = [
    ("put", "a", "x", "x"),
    ("put", "b", "y", "y"),
    ("append", "a", "z", "z"),
    ("get", "a", None, ("xz",)),
]
QUEUE: list[Step] = [
    ("enqueue", None, 1, 1),
    ("enqueue", None, 2, 2),
    ("dequeue", None, None, (1,)),
    ("dequeue", None, None, (2,)),
]
LOCK: list[Step] = [("acquire", None, None, None), ("release", None, None, None)] * 2
FENCED: list[Step] = [("acquire", None, None, 5), LOCK[1], ("acquire", None, None, (6,)), LOCK[1]]


def transactions(write: str, seen: Any) -> list[Step]:
    return [
        ("txn", None, [[write, "x", 1]], [[write, "x", 1]]),
        ("txn", None, [["r", "x", None]], ([["r", "x", seen]],)),
    ]


# (the model to ask for, or None to let it be guessed; a valid serial history)
HISTORIES: list[tuple[str | None, list[Step]]] = [
    ("register", REGISTER),
    ("cas-register-strict", CAS),
    (None, CAS),
    (None, STORE),
    ("append-kv", STORE),
    (
        None,
        [
            ("put", "a", 1, None),
            ("put", "b", 5, None),
            ("put", "a", 2, (1,)),
            ("put", "a", 3, (2,)),
            ("get", "a", None, (3,)),
        ],
    ),
    (
        None,
        [
            ("set", "a", 1, 1),
            ("contains", "a", None, (True,)),
            ("del", "a", None, (True,)),
            ("del", "a", None, (False,)),
        ],
    ),
    (None, [("write", None, [None, 3], ([1, 3],)), ("read", None, [None, None], ([1, 3],))]),
    ("multi-register", transactions("w", 1)),
    (None, [("append", None, 1, 1), ("append", None, 2, 2), ("read", None, None, ([1, 2],))]),
    (None, [("add", None, 2, 2), ("add", None, 3, (5,)), ("add", None, 4, (9,)), ("read", None, None, (9,))]),
    (
        None,
        [
            ("add", None, 1, (True,)),
            ("contains", None, 1, (True,)),
            ("remove", None, 1, (True,)),
            ("contains", None, 1, (False,)),
        ],
    ),
    *((name, QUEUE) for name in (None, "fifo-queue", "unordered-queue", "priority-queue")),
    ("stack", [("push", None, 1, 1), ("push", None, 2, 2), ("pop", None, None, (2,))]),
    *((name, LOCK) for name in (None, "owner-aware-mutex", "reentrant-mutex")),
    *((name, FENCED) for name in (None, "reentrant-fenced-mutex")),
    (None, transactions("append", [1])),
    (None, transactions("w", 1)),
]


def operations(steps: list[Step]) -> Records:
    ops = events(steps)
    return [
        {
            "client": a["process"],
            "op": a["f"],
            "key": a["key"],
            "input": a["value"],
            "output": b["value"],
            "call": a["time"],
            "return": b["time"],
        }
        for a, b in zip(ops[::2], ops[1::2], strict=True)
    ]


def as_lines(records: Records, path: Path) -> None:
    path.write_text("".join(json.dumps(record) + "\n" for record in records))


def as_array(records: Records, path: Path) -> None:
    path.write_text(json.dumps(records, indent=1))


def as_edn(records: Records, path: Path) -> None:
    lines = (
        " ".join(f":{name} {json.dumps(item).replace('null', 'nil')}" for name, item in r.items())
        for r in records
    )
    path.write_text("".join(f"{{{line}}}\n" for line in lines))


def as_csv(records: Records, path: Path) -> None:
    with path.open("w", newline="") as file:
        table = csv.DictWriter(file, list({name: None for record in records for name in record}))
        table.writeheader()
        table.writerows(records)


def checked(
    records: Records, write: Callable[[Records, Path], None], path: Path, model: str | None
) -> Found | None:
    write(
        [
            {name: item for name, item in record.items() if item is not None or name == "output"}
            for record in records
        ],
        path,
    )
    try:
        return judge(Request(path, model))
    except UsageError:
        return None


def verdict(found: Found | None) -> str:
    """Return the verdict, unless a note says that another reading makes a valid history invalid."""
    if found is None:
        return "rejected"
    is_doubted = any(note.endswith("the history is invalid") for note in found.notes)
    return "doubted" if is_doubted else found.results[0].verdict


def corrupted(value: Any) -> Any:
    if isinstance(value, list):
        return [*value[:-1], corrupted(value[-1])]
    return not value if isinstance(value, bool) else -value if isinstance(value, int) else value + "?"


EACH_FORMAT_ONCE = [(events, as_lines), (operations, as_array), (events, as_edn), (operations, as_csv)]
OTHER_LAYOUTS = [(operations, as_lines), (events, as_array), (operations, as_edn), (events, as_csv)]


@pytest.mark.nightly
@pytest.mark.parametrize(("layout", "write"), EACH_FORMAT_ONCE + sized([], OTHER_LAYOUTS))
def test_a_wrong_result_is_never_bare_valid_and_a_renamed_field_never_invalid(
    layout: Any, write: Any, tmp_path: Path
) -> None:
    random, path = Random(f"{layout.__name__} {write.__name__}"), tmp_path / "h"
    for model, steps in HISTORIES:
        assert verdict(checked(layout(steps), write, path, model)) == "valid", " ".join(
            path.read_text().split()
        )
        for at, (f, key, argument, result) in enumerate(steps):
            if isinstance(result, tuple):
                wrong = [*steps[:at], (f, key, argument, corrupted(result[0])), *steps[at + 1 :]]
                assert verdict(checked(layout(wrong), write, path, model)) != "valid", " ".join(
                    path.read_text().split()
                )
        for _ in range(sized(1, 30)):
            records = layout(steps)
            one = random.choice(records)
            name = random.choice([name for name, item in one.items() if item is not None])
            other = random.choice(("extra", f"my_{name}", "result", "x"))
            if other == "result" and name not in ("value", "output"):
                continue  # under that name any field is an output, and so a wrong result
            for record in random.choice(
                ([one], records, [r for r in records if r.get("type") == one.get("type")])
            ):
                record[other] = record.pop(name)
            assert verdict(checked(records, write, path, model)) != "invalid", " ".join(
                path.read_text().split()
            )


SWAPS: list[Step] = [("put", "a", 1, None), ("put", "a", 2, 1), ("put", "a", 3, 2), ("get", "a", None, 3)]
TOTALS: list[Step] = [("add", None, 2, 2), ("add", None, 3, 5), ("add", None, 4, 9), ("read", None, None, 9)]
MEMBER: list[Step] = [("set", "a", 1, 1), ("contains", "a", None, True), ("del", "a", None, True)]


@pytest.mark.parametrize(
    ("layout", "steps", "name", "renamed", "model"),
    [
        (events, MEMBER, "value", [3], []),
        (events, MEMBER, "value", [1, 3, 5], []),
        (operations, MEMBER, "output", [0, 1, 2], []),
        (operations, transactions("append", [1]), "output", [0, 1], []),
        (events, SWAPS, "value", [3], []),
        (events, TOTALS, "value", [3], []),
        (operations, LOCK, "client", [1], ["--model", "owner-aware-mutex"]),
    ],
)
def test_an_unread_field_withholds_the_verdict_and_the_first_advice_reads_it(
    *, layout: Any, steps: list[Step], name: str, renamed: list[int], model: list[str], call: Call
) -> None:
    records = layout(steps)
    for at in renamed:
        records[at]["x"] = records[at].pop(name)
    as_lines(records, Path("h"))
    called = call("check", "h", *model)
    assert called.code in (2, 254), called
    advice = re.findall(r"(?:--model counter )?(?:--option '[^']*' ?)+", called.out + called.err)[0]
    assert call("check", "h", *model, *shlex.split(advice)).code == 0, called


@pytest.mark.parametrize(
    "steps",
    [
        [*SWAPS[:3], ("get", "a", None, 2)],
        [*SWAPS[:2], ("put", "a", 3, 1), SWAPS[3]],
        [*TOTALS[:3], ("read", None, None, 5)],
        [MEMBER[0], ("contains", "a", None, False), MEMBER[2]],
    ],
)
def test_a_violation_that_an_unread_result_cannot_explain_stays_invalid(
    steps: list[Step], call: Call
) -> None:
    records = events(steps)
    records[3]["x"] = records[3].pop("value")
    as_lines(records, Path("h"))
    called = call("check", "h")
    assert called.code == 1, called


def test_a_cas_whose_argument_is_in_an_unread_field_is_unknown(call: Call) -> None:
    records = operations(CAS)
    records[4]["x"] = records[4].pop("input")
    as_lines(records, Path("h"))
    called = call("check", "h")
    assert (called.code, "not read (x)" in called.out) == (2, True), called


@pytest.mark.parametrize("argument", [None, 0, 10**9, "text", [], [3], [1, 3, 5], {"from": 3}])
def test_a_failed_cas_without_a_pair_is_not_blamed_for_a_value(argument: Any, call: Call) -> None:
    records = events([("write", "a", 1, 1), ("cas", "a", argument, argument), ("read", "a", None, 3)])
    records[3]["type"] = "fail"
    as_lines(records, Path("h"))
    called = call("check", "h", "--model", "cas-register", "--report", "page.html")
    assert (called.code, "failed write took effect" in called.out) == (1, False), called


def ended(process: int, *micro: Any) -> dict[str, Any]:
    return {"process": process, "type": "ok", "f": "txn", "value": list(micro)}


def span(client: int, op: str, value: Any, call: Any, end: Any, **more: Any) -> dict[str, Any]:
    return {"client": client, "op": op, "value": value, "start": call, "end": end, **more}


LAGGING: list[Step] = [
    ("add", None, 4, 4),
    ("add", None, 1, 1),
    ("read", None, None, 4),
    ("read", None, None, 5),
]
APPENDED = ended(3, ["append", "x", 1])


@pytest.mark.parametrize(
    ("records", "code", "words"),
    [
        ([APPENDED, ended(3, ["r", "x", []]), ended(4, ["r", "x", [1]])], 1, "G-single-process"),
        ([APPENDED, ended(4, ["r", "x", []]), ended(4, ["r", "x", [1]])], 0, "real time is ignored"),
        (
            events([*FENCED[:2], ("acquire", None, None, {"fence": 4})]),
            1,
            "--model mutex",
        ),
        (events([("txn", None, [["r", "x"]], [["r", "x", [1]]])]), 1, "garbage-read"),
        (
            events([("txn", None, [["r", "x", None], ["w", "x", 2]], [["r", "x", 2], ["w", "x", 2]])]),
            2,
            "initial=2",
        ),
        (events(LAGGING), 1, "--workload pn-counter"),
        (events([*QUEUE[:2], QUEUE[3], QUEUE[2]]), 0, "--model fifo-queue the history is invalid"),
        (
            [{"stage": "begin"}, *events(REGISTER), {"type": "info", "note": "healed"}],
            0,
            "2 comment or marker lines",
        ),
        (
            events(
                [
                    ("write", None, ["a", 1], None),
                    ("write", None, ["b", 2], None),
                    ("read", None, ["a"], ["a", 1]),
                ]
            ),
            0,
            "[key value]",
        ),
        (
            events([("write", "a", 1, 1), ("delete", "a", None, None), ("read", "a", None, 1)]),
            1,
            "write is put",
        ),
        ([span(0, "put", 1, 1, 2), span(1, "get", None, 2, 3)], 0, "one record per operation"),
        ([span(0, "put", 1, 1, 2), span(0, "get", None, 2, 3)], 1, "one record per operation"),
        ([span(0, "put", 1, 1, None), span(0, "get", None, 2, 3), span(1, "get", 1, 4, 5)], 0, ""),
        ([span(0, "put", 1, 1, 2, status="timeout"), span(1, "get", None, 3, 4, status="ok")], 0, ""),
        ([span(0, "put", 1, 1, 2, status="failed"), span(1, "get", 1, 3, 4, status="ok")], 1, ""),
    ],
)
def test_a_history_without_options(records: Records, code: int, words: str, call: Call) -> None:
    as_lines(records, Path("h"))
    called = call("check", "h")
    assert (called.code, words in called.out) == (code, True), called
    assert all(f"  {guess} (" in called.out for guess in ("format", "model", "initial state", "order"))


@pytest.mark.parametrize(
    ("comment", "write"), [(";; a, b; c", as_edn), ("# a, b, c", as_lines), ("# a", as_csv)]
)
def test_comments_are_skipped(comment: str, write: Any, call: Call) -> None:
    write(events(REGISTER), Path("h"))
    Path("h").write_text(f"{comment}\n{Path('h').read_text()}{comment}\n")
    assert call("check", "h").code == 0


@pytest.mark.parametrize(
    ("records", "code", "codes"),
    [
        (
            [
                {"shelf" if name == "key" else name: item for name, item in op.items()}
                for op in events(REGISTER)
            ],
            254,
            [0, 1],
        ),
        (events([("put", "a", 1, 41), ("put", "a", 2, 42), ("get", "a", None, 2)]), 2, [1, 0]),
        (events([("read", "a", None, 0), *REGISTER]), 2, [0]),
    ],
)
def test_the_options_that_are_printed_work(records: Records, code: int, codes: list[int], call: Call) -> None:
    as_lines(records, Path("h"))
    called = call("check", "h")
    options = re.findall(r"--option (?:'[^']*'|\S+)", called.out + called.err)
    assert (called.code, [call("check", "h", *shlex.split(one)).code for one in options]) == (code, codes), (
        called
    )


def test_a_model_that_the_user_names_is_kept(call: Call) -> None:
    as_lines(events([*FENCED[:2], ("acquire", None, None, 4)]), Path("h"))
    called = call("check", "h", "--model", "mutex")
    assert (called.code, "--model fenced-mutex the history is invalid" in called.out) == (0, True)
