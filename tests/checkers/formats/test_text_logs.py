"""Reads files with nothing but ops, one a line, like Jepsen's ``history.txt``, and logs with other lines above."""

from __future__ import annotations

from pathlib import Path

import pytest
from msgspec import structs

from checkers import check, formats
from checkers.history import MalformedHistoryError, Op
from tests.checkers.formats.samples import BARE, VECTORS, register, samples, texts, transactions, written
from tests.checkers.formats.samples import LOG as JEPSEN_LOG

pytestmark = pytest.mark.usefixtures("kernels")


def read(path: Path, text: str | bytes, form: str = "auto") -> list[Op]:
    path.write_bytes(text if isinstance(text, bytes) else text.encode())
    return list(formats.read(path, form))


@pytest.mark.parametrize("text", [BARE, VECTORS])
def test_ops_alone_are_read_like_a_log(text: str, tmp_path: Path) -> None:
    ops = read(tmp_path / "history.txt", text)
    assert [(op.process, op.type, op.f, op.value, op.error) for op in ops] == [
        (0, "invoke", "write", 3, None),
        ("nemesis", "info", "start", 'cut off "n1"', None),
        (1, "invoke", "read", None, None),
        (1, "ok", "read", 3, None),
        (0, "ok", "write", 3, None),
        (2, "invoke", "cas", [3, 4], None),
        (2, "info", "cas", [3, 4], "conn-lost"),
        (1, "invoke", "read", None, None),
        (1, "fail", "read", None, "no-conns"),
    ]
    assert check(tmp_path / "history.txt").verdict == "valid"


def test_transactions_of_a_history_txt(tmp_path: Path) -> None:
    text = "".join(
        f"{op.process}\t:{op.type}\t:txn\t[{' '.join(f'[:{f} {k} {v}]' for f, k, v in op.value)}]\n"
        for op in transactions()
    ).replace("None", "nil")
    assert [op.value for op in read(tmp_path / "history.txt", text)] == [op.value for op in transactions()]


@pytest.mark.parametrize(
    ("line", "place"),
    [("Caught an error", "3:1"), ("0\t:invoked\t:read\tnil", "3:4"), ("[0 :ok :read [1 2]", "3:18")],
)
def test_among_ops_alone_there_is_nothing_else(line: str, place: str, tmp_path: Path) -> None:
    with pytest.raises(MalformedHistoryError, match=rf"h:{place}: "):
        read(tmp_path / "h", f"0\t:invoke\t:read\tnil\n\n{line}\n")


def test_what_an_op_raised_may_take_several_lines(tmp_path: Path) -> None:
    text = "0\t:invoke\t:write\t1\n0\t:info\t:write\t1\tno such request:\n\n{:type :write}\n1\t:invoke\t:read\tnil\n"
    assert [op.type for op in read(tmp_path / "h", text)] == ["invoke", "info", "invoke"]
    with pytest.raises(MalformedHistoryError, match="h:6:1: "):
        read(tmp_path / "h", text + "{:type :read}\n")


def test_a_log_may_begin_with_much_else_and_tell_times(tmp_path: Path) -> None:
    began = "2024-02-03 01:01:02,049{GMT}\tINFO\t[jepsen test runner] jepsen.core: Running test:\n"
    rest = "".join(
        f"2024-02-03 01:01:03,000{{GMT}}\tINFO\t[jepsen worker 0] jepsen.util: [ 23{i} ] 0\t{op}\n"
        for i, op in enumerate((":invoke\t:write\t1", ":ok\t:write\t1"))
    )
    ops = read(tmp_path / "jepsen.log", began + "{:name 1,\n :gen ({:type :invoke})}\n" * 400 + rest)
    assert [(op.type, op.value) for op in ops] == [("invoke", 1), ("ok", 1)]


@pytest.mark.parametrize("form", [name for name in formats.NAMES if name not in ("columns", "maelstrom")])
def test_the_mark_that_editors_put_before_a_text_is_passed_over(form: str, tmp_path: Path) -> None:
    for text in samples()[form]:
        plain = read(tmp_path / "h", text)
        assert read(tmp_path / "h", b"\xef\xbb\xbf" + text) == plain
        assert read(tmp_path / "h", b"\xef\xbb\xbf" + text, form) == plain


def test_ops_alone_are_told_from_every_other_format(tmp_path: Path) -> None:
    for history in (register(keys=True), transactions()):
        for form in ("jsonl", "edn", "elle-json"):
            (tmp_path / "h").write_bytes(written(history, form))
            assert formats.detect(tmp_path / "h") == form
    (tmp_path / "h").write_bytes(written(texts(), "porcupine-kv"))
    assert formats.detect(tmp_path / "h") == "porcupine-kv"


LOG = """2026-01-01 10:00:00,000{GMT}\tINFO\t[jepsen worker 1] jepsen.print: 1\t:invoke\t:write\t3
2026-01-01 10:00:00,100{GMT}\tINFO\t[jepsen worker 1] jepsen.print: 1\t:info\t:write\t3\t127.0.0.1:5432 refused {x
\tat a line of the same error
"""


def test_an_error_in_a_log_may_be_any_text(tmp_path: Path) -> None:
    ops = read(tmp_path / "jepsen.log", LOG)
    assert [(op.type, op.value, op.error) for op in ops] == [
        ("invoke", 3, None),
        ("info", 3, "127.0.0.1:5432 refused {x"),
    ]


@pytest.mark.parametrize(("line", "column"), [("x y 1\t:ok\t:write\t3", 27), ("1\t:ok", 21)])
def test_a_line_of_a_log_that_looks_like_an_op_is_not_passed_over(
    tmp_path: Path, line: str, column: int
) -> None:
    with pytest.raises(MalformedHistoryError, match=f":4:{column}: cannot parse this op"):
        read(tmp_path / "jepsen.log", f"{LOG}INFO  jepsen.util - {line}\n")
    assert (
        len(read(tmp_path / "jepsen.log", f"{LOG}INFO  jepsen.util - 1\t:ok")) == 2
    )  # all that was written yet


@pytest.mark.nightly_except("as installed-ops alone")
@pytest.mark.parametrize("text", [JEPSEN_LOG, BARE, VECTORS], ids=["log", "ops alone", "vectors"])
def test_an_op_that_was_broken_over_two_lines_is_refused(text: str, tmp_path: Path) -> None:
    """Only the reason of an error may continue on the next line."""
    path = tmp_path / "h"

    def read() -> list[Op]:
        path.unlink(missing_ok=True)  # ext4 flushes a file that is overwritten
        path.write_text(broken)
        return [
            structs.replace(op, index=0, error=None) for op in formats.read(path) if op.process != "nemesis"
        ]

    broken, refused = text, 0
    whole = read()
    for at in range(1, len(text)):
        if "\n" in text[at - 1 : at + 1]:
            continue
        broken = f"{text[:at]}\n{text[at:]}"
        try:
            assert read() == whole, broken[at - 40 : at + 40]
        except MalformedHistoryError:
            refused += 1
    assert refused > 100
