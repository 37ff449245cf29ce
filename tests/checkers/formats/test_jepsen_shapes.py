"""Fields of Jepsen's kafka workload, and pairs that are a cas's ``[from to]`` and not ``[key value]``."""

from __future__ import annotations

from pathlib import Path

import pytest

from checkers import check
from tests.command_line import Call

SEND = ("send", "[[:send 1 7]]", "[[:send 1 [0 7]]]", "")
POLL = ("poll", "[[:poll]]", "[[:poll {1 [[0 7]]}]]", ", :poll-ms 250")


def written(directory: Path, *rows: tuple[str, str, str, str]) -> Path:
    """Write one process's operations as EDN. A row has the function, the argument, the result and more fields."""
    path = directory / "history.edn"
    path.write_text(
        "".join(
            f"{{:process 0, :type :{kind}, :f :{f}, :value {value}{more}}}\n"
            for f, asked, result, more in rows
            for kind, value in (("invoke", asked), ("ok", result))
        )
    )
    return path


@pytest.mark.parametrize(
    ("flag", "verdict"),
    [(", :seek-to-beginning? true", "valid"), (", :seek-to-beginning? false", "invalid"), ("", "invalid")],
)
def test_a_consumer_may_poll_again_only_after_a_seek(tmp_path: Path, flag: str, verdict: str) -> None:
    rounds = [("assign", "[1]", "[1]", flag), POLL] * 210  # more than the reader keeps as samples of a field
    assert check(written(tmp_path, SEND, *rounds), "kafka").verdict == verdict


def test_an_unknown_field_of_a_poll_still_raises_a_question(tmp_path: Path) -> None:
    poll = (*POLL[:3], ", :from-offset 3")
    assert check(written(tmp_path, SEND, poll), "kafka").verdict == "unknown"


@pytest.mark.parametrize(
    ("operations", "verdict"),
    [
        (("write 4", "cas [4 5]", "cas [4 6]"), "invalid"),
        (("write 4", "cas [4 5]", "cas [5 6]"), "valid"),
        (("put 4", "cas [4 4]", "cas [4 6]"), "valid"),
        (('write "a"', 'cas ["a" "b"]', 'cas ["a" "c"]'), "invalid"),
        (("write [1 4]", "write [2 4]", "cas [1 [4 5]]", "cas [2 [4 6]]"), "valid"),
        (("write [1 4]", "cas [1 [4 5]]", "cas [1 [4 6]]"), "invalid"),
    ],
)
def test_a_history_without_reads_has_keys_only_if_a_cas_has_room_for_one(
    tmp_path: Path, operations: tuple[str, ...], verdict: str, call: Call
) -> None:
    rows = [(f, value, value, "") for f, value in (text.split(" ", 1) for text in operations)]
    assert (
        f"verdict: {verdict}" in call("check", str(written(tmp_path, *rows)), "--model", "cas-register").out
    )
