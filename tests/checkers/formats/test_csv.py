"""Tables, as scripts and spreadsheets write them."""

from __future__ import annotations

from pathlib import Path

import pytest

from checkers import check, formats
from checkers.formats import Meant
from checkers.history import MalformedHistoryError, Op

TABLE = """time,process,type,f,key,value
1000,0,invoke,write,x,1
2000,0,ok,write,x,1
3000,worker 1,invoke,read,x,
4000,worker 1,ok,read,x,2
"""
OPS = [
    Op(0, 1000, 0, "invoke", "write", "x", 1),
    Op(1, 2000, 0, "ok", "write", "x", 1),
    Op(2, 3000, "worker 1", "invoke", "read", "x", None),
    Op(3, 4000, "worker 1", "ok", "read", "x", 2),
]


def read(folder: Path, text: str, fields: dict[str, str | None] | None = None) -> list[Op]:
    path = folder / "h.csv"
    path.write_text(text, newline="")
    return list(formats.read(path, meant=Meant(fields=fields)))


SHAPES = {
    "plain": TABLE,
    "semicolons": TABLE.replace(",", ";"),
    "tabs": TABLE.replace(",", "\t"),
    "bars": TABLE.replace(",", " | "),
    "capitals, and Windows' ends of lines": TABLE.replace("process,type", "Process,TYPE").replace(
        "\n", "\r\n"
    ),
    "lines of early Macs": TABLE.replace("\n", "\r"),
    "quotes": "\n".join(",".join(f'"{cell}"' for cell in line.split(",")) for line in TABLE.split("\n")[:-1]),
    "a title, and empty rows": "the run of Monday\n\n" + TABLE.replace("2000", ",,,,,\n\n2000"),
    "a spreadsheet's first line": "sep=;\n" + TABLE.replace(",", ";"),
    "two tables": TABLE.replace("3000", "time,process,type,f,key,value\n3000"),
    "cells left out at the end": TABLE.replace("x,\n", "x\n"),
    "null": TABLE.replace("x,\n", "x,NULL\n"),
    "another order": "\n".join(",".join(reversed(line.split(","))) for line in TABLE.split("\n")[:-1]),
}


@pytest.mark.parametrize("shape", SHAPES)
def test_the_same_table_in_other_shapes(shape: str, tmp_path: Path) -> None:
    assert read(tmp_path, SHAPES[shape]) == OPS
    assert check(tmp_path / "h.csv").verdict == "invalid"


def test_cells_are_parsed_into_typed_values(tmp_path: Path) -> None:
    values = {
        "12": 12,
        "-1.5": -1.5,
        "007": "007",
        "true": True,
        '"[1, ""a""]"': [1, "a"],
        "\"['append', (1, None)]\"": ["append", [1, None]],
        '"{""a"": 1}"': {"a": 1},
        "[:a": "[:a",
        '"{""a"":\xa02}"': {"a": 2},
        "1e5 things": "1e5 things",
    }
    rows = "".join(f"0,info,note,{cell}\n" for cell in values)
    assert [op.value for op in read(tmp_path, "process,type,f,value\n" + rows)] == list(values.values())


def test_other_names_of_columns(tmp_path: Path) -> None:
    text = TABLE.replace("process,type", "client,kind").replace("\n", ",3\n").replace("value,3", "value,took")
    assert read(tmp_path, text, {"client": "process", "kind": "type"}) == OPS
    assert read(tmp_path, text) == OPS
    with pytest.raises(
        MalformedHistoryError,
        match=r'process .*not read: client, took.*"client": "pro',
    ):
        read(tmp_path, text.replace("kind", "type"))


@pytest.mark.parametrize(
    ("old", "new", "words"),
    [
        ("x,1\n2", "x,[1,2]\n2", "h.csv:2:1: .*7 cells.* 6.*quote"),
        ("x,2", "x,1.23457E+12", "h.csv:5:1: 1.23457E.12: .*rounded"),
        (
            "4000",
            "4.000",
            "h.csv:5:1: .*4.000 is ambiguous.*4000.*4.0000",
        ),
        ("x,2", 'x,"1,200"', "h.csv:5:1: 1,200 is ambiguous"),
        ("x,2", 'x,"2,5"', "h.csv:5:1: 2,5 is ambiguous"),
        ("x,2", "x,1\xa0200", "h.csv:5:1: 1 200 is ambiguous"),
        ("x,2", "x,\uff11\uff12", "h.csv:5:1: .* is ambiguous"),
        ("4000", "soon", "h.csv:5:1: .*`time`.*integer.*'soon'"),
        ("ok,read", "odd,read", "h.csv:5:1: .*`type`.*'odd'"),
        ("x,2", 'x,"2', "h.csv:5:1: unexpected end of data"),
    ],
)
def test_a_malformed_table_is_rejected_with_its_position(
    old: str, new: str, words: str, tmp_path: Path
) -> None:
    with pytest.raises(MalformedHistoryError, match=words):
        read(tmp_path, TABLE.replace(old, new))


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
def test_a_table_in_the_encodings_of_spreadsheets(tmp_path: Path, encoding: str) -> None:
    (tmp_path / "h.csv").write_bytes(TABLE.replace("worker", "größe €").encode(encoding))
    assert formats.read(tmp_path / "h.csv")[2].process == "größe € 1"


def test_a_table_in_two_encodings_is_rejected(tmp_path: Path) -> None:
    mixed = TABLE.replace("worker", "größe", 1).encode().replace(b"worker", "größe".encode("cp1252"))
    (tmp_path / "h.csv").write_bytes(mixed)
    with pytest.raises(MalformedHistoryError, match="UTF-8"):
        formats.read(tmp_path / "h.csv")


@pytest.mark.parametrize(
    ("cell", "value"), [("12.0", 12), ("1.200E+03", 1200), ("-7.000E+00", -7), ("1.25E+01", 12.5)]
)
def test_numbers_as_pandas_and_spreadsheets_write_them(tmp_path: Path, cell: str, value: float) -> None:
    path = tmp_path / "h.csv"
    path.write_text(f"process,type,f,value\n0,invoke,write,{cell}\n")
    assert repr(formats.read(path)[0].value) == repr(value)
