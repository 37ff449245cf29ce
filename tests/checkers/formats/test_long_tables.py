"""A table gives the same history whether its rows are parsed in batches or one by one."""

import csv
from random import Random  # noqa: TID251

import pytest

from checkers import formats
from checkers.formats import _table
from checkers.history import MalformedHistoryError
from tests.sample_size import sized

CELLS = {
    "time": ["", "7", "7.0"],
    "process": ["", "-1", "c1", "nemesis", "2.0"],
    "type": ["OK", " fail", "info"],
    "f": ["", "lä"],
    "key": ["", "01", "1.10", "x", "-0", "9" * 19],
    "value": [
        "",
        "nil",
        "True",
        "2.5",
        "1.0e999",
        "[1, null]",
        "['a', (1, 2)]",
        '{"b": 1, "a": "\\n"}',
        "9" * 30,
    ],
    "node": ["n1", "3"],
    "latency": ["", "slow"],
    "status": ["", "timeout"],
}


def outcome(path):
    try:
        history = formats.read(path)
    except MalformedHistoryError as error:
        return str(error)
    return repr(list(history)), history.notes, history.unused


@pytest.mark.parametrize("seed", range(sized(4, 300)))
def test_batches_change_nothing(seed, tmp_path, monkeypatch):
    random = Random(seed)
    names = [name for name in CELLS if name in ("process", "type", "f", "value") or random.random() < 0.6]
    rows = [names]
    for number in range(300):
        usual = {"type": ("invoke", "ok")[number % 2], "f": "write"}
        rows.append(
            [
                random.choice(CELLS[name]) if random.random() < 0.05 else usual.get(name, number)
                for name in names
            ]
        )
    for _ in range(seed % 3):
        rows[random.randrange(1, 300)] = random.choice(
            [["# a comment"], names, [], [*rows[-1], 1], ["1.000"] * 4]
        )
    with (path := tmp_path / "h.csv").open("w", encoding="utf-8", newline="") as file:
        csv.writer(file).writerows(rows)
    in_batches = outcome(path)
    monkeypatch.setattr(_table, "COMPILED", False)
    assert outcome(path) == in_batches


def timed(tmp_path, *times):
    rows = [f"0,write,{n},{times[n]},{times[n + 1]}\n" for n in range(0, len(times), 2)]
    (path := tmp_path / "h.csv").write_text("client,op,value,start,end\n" + "".join(rows))
    history = formats.read(path)
    return (history.time - history.time[0]).tolist()


@pytest.mark.parametrize(
    ("times", "nanoseconds"),
    [
        (
            ["46085.4166666667", "46085.4166782407", "46085.4166782523", "46085.5"],
            [0, 10**9, 1_001_000_000, 7200 * 10**9],
        ),
        (["46085.416666666664", "46085.41667824074"], [0, 10**9]),
        (["46085.4166666667", "46085.4166666669"], [0, 17_280]),
        (["46085.41667", "46085.41668"], [0, 864_000_000]),
        (["46085.416666667", "46085.416678241"], [0, 11_574]),  # seconds since a machine started
    ],
)
def test_the_dates_of_a_spreadsheet_count_days(times, nanoseconds, tmp_path):
    assert timed(tmp_path, *times) == nanoseconds


def test_dates_that_a_spreadsheet_has_rounded_must_not_tie(tmp_path):
    with pytest.raises(MalformedHistoryError, match=r"h.csv:2:1: .*46085.41668.*spreadsheet.*rounded"):
        timed(tmp_path, "46085.41667", "46085.41668", "46085.41668", "46085.41669")
