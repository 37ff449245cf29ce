"""``check`` on the ways in which recorders write large numbers, missing keys, servers and results."""

import bz2
import gzip
import json
import lzma
from pathlib import Path

import pytest

from checkers import check, formats, npz, rechecks
from checkers.columns import History
from checkers.history import Op
from tests.text import mentions

LARGE = 2**64 - 59
LOG = "".join(
    f"INFO  jepsen.util - 0\t{op}\n"
    for op in (":invoke\t:write\t8", ":ok\t:write\t8", ":invoke\t:read\tnil", ":ok\t:read\t8")
)


def recorded(*operations):
    """Write operations (f, request, response, further fields of the response) to a file, and return its name."""
    lines = []
    for f, request, response, *more in operations:
        lines.append({"process": 0, "type": "invoke", "f": f, "value": request})
        lines.append({"process": 0, "type": "ok", "f": f, "value": response, **dict(*more)})
    Path("h.json").write_text("\n".join(map(json.dumps, lines)))
    return "h.json"


def put(f, value):
    return f, value, value


KINDS = {
    "register": lambda n, got: [put("write", n), ("read", None, got)],
    "cas": lambda n, got: [put("write", 3), put("cas", [3, n]), ("read", None, got)],
    "set": lambda n, got: [put("add", n), ("read", None, [got])],
    "keyed set": lambda n, got: [put("add", ["4", n]), ("read", ["4", None], ["4", [got]])],
    "list": lambda n, got: [put("append", n), ("read", None, [got])],
    "queue": lambda n, got: [put("enqueue", n), ("dequeue", None, got)],
    "appends": lambda n, got: [put("txn", [["append", 1, n]]), ("txn", [["r", 1, None]], [["r", 1, [got]]])],
    "writes": lambda n, got: [put("txn", [["w", "1", n]]), ("txn", [["r", "1", None]], [["r", "1", got]])],
    "counter": lambda n, got: [put("add", n), ("read", None, got)],
    "log": lambda n, got: [
        ("send", [["send", 1, n]], [["send", 1, [0, n]]]),
        ("poll", [["poll"]], [["poll", {"1": [[0, got]]}]]),
    ],
}


@pytest.mark.nightly_except(
    "18446744073709551557-int-register", "18446744073709551557-str-appends", "7-str-set"
)
@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize(("number", "read"), [(LARGE, int), (LARGE, str), (7, str)])
def test_a_number_equals_itself_and_its_text_only(call, kind, number, read):
    for error in (0, 1):
        done = call("check", recorded(*KINDS[kind](number, read(number + error))))
        assert done.code == error, done


def test_the_option_numbers_decides(call):
    file = recorded(*KINDS["set"]("7", 7))
    assert [call("check", file, "--option", f"numbers={value}").code for value in ("true", "false")] == [0, 1]
    assert call("check", file).code == 0


def test_a_count_with_separators_is_rejected_as_a_read_of_a_counter(call):
    assert mentions(call("check", recorded(*KINDS["counter"](1235, "1,235"))).err, "counter", "1,235")


def test_a_large_id_is_issued_twice(call):
    assert call("check", recorded(*[("generate", None, LARGE)] * 2)).code == 1


def test_columns_of_earlier_releases_may_list_a_large_integer_twice(tmp_path):
    history = History.from_ops(
        Op(at, at, 0, ("invoke", "ok")[at % 2], "generate", value=LARGE + at if at % 2 else None)
        for at in range(4)
    )
    history.others = [LARGE, LARGE]
    npz.save(history, tmp_path / "h.npz")
    assert list(formats.read(tmp_path / "h.npz")) == list(history)
    assert check(tmp_path / "h.npz", "unique-ids").verdict == "invalid"


def failed_read(error, f="read"):
    return f, None, None, {"type": "fail", "error": error}


@pytest.mark.parametrize(
    "error",
    [
        ["key-does-not-exist", "?"],
        [20, "?"],
        {"code": 20},
        "not-found",
        "ErrNoKey",
        "404 Not Found",
        "kv: key 'a' not found",
    ],
)
def test_a_read_that_reports_a_missing_key_is_checked(call, error):
    assert call("check", recorded(failed_read(error), *KINDS["register"](1, 1))).code == 0
    file = recorded(*KINDS["register"](1, 1), failed_read(error))
    assert call("check", file).code == 1
    assert call("check", file, "--option", 'fields={"error": null}').code == 0


@pytest.mark.parametrize("error", ["leader not found", ["node-not-found", "not found"], [11, "busy"], None])
def test_other_failed_reads_assert_nothing(call, error):
    assert call("check", recorded(*KINDS["register"](1, 1), failed_read(error))).code == 0


def test_a_missing_key_is_empty_where_texts_are_appended(call):
    operations = [failed_read(20, "get"), put("append", "a")]
    assert call("check", recorded(*operations), "--model", "append-kv").code == 0
    assert call("check", recorded(*operations[::-1]), "--model", "append-kv").code == 1


def test_a_log_may_report_a_missing_key(call):
    Path("jepsen.log").write_text(LOG + LOG.replace(":ok\t:read\t8", ":fail\t:read\tnil\t:not-found"))
    assert call("check", "jepsen.log").code == 1
    assert call("check", "jepsen.log", "--option", 'fields={"error": null}').code == 0


@pytest.mark.parametrize(
    "field", [{"read-via": "index"}, {"servedBy": 2}, {"coordinator": "b"}, {"target": "n3"}]
)
def test_a_field_that_says_where_a_read_was_served_changes_no_verdict(call, field):
    for error in (0, 1):
        assert call("check", recorded(put("write", 5), ("read", None, 5 + error, field))).code == error


def test_another_field_of_a_result_still_leaves_a_doubt(call):
    assert call("check", recorded(put("write", 5), ("read", None, 5, {"target": 9}))).code == 2


def test_numbers_on_lines_of_their_own_continue_only_an_op(call):
    Path("jepsen.log").write_text(LOG + "INFO  jepsen.core - {:lost (4\n   5\n   6)\n}\n" + LOG)
    assert call("check", "jepsen.log").code == 0
    Path("jepsen.log").write_text(LOG + "\n5\n" + LOG)
    assert mentions(call("check", "jepsen.log").err, "wrapped")


@pytest.mark.parametrize(
    ("name", "module"), [("history.edn.gz", gzip), ("history.edn.xz", lzma), ("jepsen.log.bz2", bz2)]
)
def test_a_directory_may_have_a_compressed_history(call, name, module):
    Path("run").mkdir()
    assert mentions(call("check", "run").err, "history.edn", "history.jsonl")
    edn = "".join(
        f"{{:process 0 :type :{kind} :f :{f} :value 8}}\n"
        for f in ("write", "read")
        for kind in ("invoke", "ok")
    )
    Path("run", name).write_bytes(module.compress((edn if "edn" in name else LOG).encode()))
    assert call("check", "run").code == 0


def test_a_hint_is_not_lost_in_a_long_history(call, monkeypatch):
    file = recorded(*KINDS["register"](1, 1), ("cas", [1, 2], [1, 2], {"type": "fail", "error": 22}))
    monkeypatch.setattr(rechecks, "REMARK_OPS_MAX", 2)
    assert mentions(call("check", file).out, "cas-register-strict")


def test_a_large_initial_value_of_transactions(call):
    file = recorded(("txn", [["r", "1", None]], [["r", "1", LARGE]]), *KINDS["writes"](5, 5))
    assert call("check", file, "--option", f"initial={LARGE}").code == 0


def test_a_large_key_must_not_be_both_a_number_and_a_string(call):
    file = recorded(put("write", [LARGE, 1]), put("read", [str(LARGE), None]))
    assert mentions(call("check", file).err, "string", str(LARGE))


@pytest.mark.parametrize(("second", "code"), [(-8, 0), (-10, 1)])
def test_fencing_tokens_may_be_negative(call, second, code):
    file = recorded(("acquire", None, -9), put("release", None), ("acquire", None, second))
    assert call("check", file, "--model", "fenced-mutex").code == code


def test_a_quoted_string_in_a_call_log_equals_the_same_string_in_a_list(call):
    Path("calls.txt").write_text('1 Call add "a"\n1 Return add\n1 Call read\n1 Return read ["a"]\n')
    assert call("check", "calls.txt").code == 0
