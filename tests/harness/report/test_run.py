"""The report of a run, as text: what it says, what it escapes, what it forgives."""

from __future__ import annotations

import base64
import json
import re
import shlex
import zlib

import msgspec
import pytest
import yaml

from checkers import history
from checkers.columns import History
from checkers.history import NEMESIS, Op
from checkers.result import Anomaly, Result
from harness.diagnosis import prose
from harness.diagnosis.operations import Operations
from harness.errors import UsageError
from harness.report import compact_history as columns
from harness.report import node_entries, run_report
from harness.report.history import timeline_rows
from harness.storage import run_reader
from harness.storage.run_ids import run_id
from nemeses.registry import FAMILIES
from tests.harness.report import synthetic
from tests.harness.report.reader import Text, entries, payload
from tests.text import mentions


def report(place):
    return Text(run_report(place).read_text("utf-8"))


def test_an_invalid_run_says_first_what_was_promised_what_broke_and_under_which_fault(tmp_path):
    synthetic.make(tmp_path, "linearizability", 1000)
    page = report(tmp_path)
    assert mentions(page.h1, "Invalid:", "key 3", "real time")
    first = page.text.index("Guarantee")
    assert page.text[first + 1].strip().startswith("Linearizability: ")
    cause = next(text for text in page.text if mentions(text, "n2 (leader)", "cut off", "0.500\u20131.000 s"))
    assert first < page.text.index(cause) < page.text.index(f"splitbrain replay {tmp_path}")


def test_a_cause_is_named_only_where_the_run_was_tried_without_it(tmp_path):
    synthetic.make(tmp_path, "linearizability", 1000)
    small = tmp_path / "shrunk"
    synthetic.make(small, "linearizability", 1000)
    tried = {"sign": "linearizability:nonlinearizable", "tried": 40}
    (small / "shrunk.json").write_text(json.dumps(tried))
    text = " ".join(report(tmp_path).text)
    assert mentions(text, "Without any one", "n2 (leader)")
    assert f"splitbrain replay {small}" in text


def test_a_valid_run_says_what_was_judged_and_which_faults_bit(tmp_path):
    synthetic.make(tmp_path, "valid", 1000)
    heading = report(tmp_path).h1
    assert mentions(heading, "Valid:", "1,000 operations")
    assert mentions(heading, "linearizability", "no anomalies")
    # of the five faults the clock's evidence says that nothing moved
    assert mentions(heading, "4 of 5 faults", "1 kill, 1 link, 1 partition", "1 pause")


def test_a_run_says_by_what_its_links_were_disturbed_and_counts_in_its_units(tmp_path):
    synthetic.make(tmp_path, "valid", 1000)
    assert "messages blocked" in " ".join(report(tmp_path).text)
    path = tmp_path / "results.json"
    results = json.loads(path.read_bytes())
    results.setdefault("summary", {})["world"] = {"means": {"partition": "packet filter", "link": "proxies"}}
    path.write_text(json.dumps(results))
    text = " ".join(report(tmp_path).text)
    assert "partitions by packet filter" in text
    assert "packets blocked" in text
    assert "messages affected" in text


@pytest.mark.parametrize(
    ("family", "detail", "words_"),
    [
        ("link", {"corrupt_ppm": 300_000}, "n1 corrupted (30.0 %)"),
        ("link", {"rate_bytes_s": 10_000}, "n1 throttled to 10,000 bytes"),
        (
            "link",
            {"delay_us": 9_000, "others": "n0", "direction": "in"},
            "n0 to n1 delayed by 9 ms",
        ),
        (
            "partition",
            {"shape": "between", "groups": [["n1"], ["n0", "n2"]], "direction": "both"},
            "n1 cut off from n0 and n2",
        ),
    ],
)
def test_faults_of_links_in_words(family, detail, words_):
    assert words_ in FAMILIES[family].words.phrase(["n1"], detail).short


@pytest.mark.parametrize(
    ("family", "state", "words_"),
    [
        ("clock", {"offset_ns": 5, "offset_ns_before": 5}, "n1's clock was unchanged"),
        ("clock", {"offset_ns": 2_000_000, "offset_ns_before": 0, "rate_ppm": 7}, "n1's clock moved by 2 ms"),
        ("kill", {"was_up": True, "up": False, "exit_status": -9}, "n1 went down (signal 9)"),
        ("kill", {"was_up": True, "up": False, "exit_status": 70}, "n1 went down (exit status 70)"),
    ],
)
def test_evidence_in_words(family, state, words_):
    assert FAMILIES[family].words.observed({"nodes": {"n1": state}}).startswith(words_)


def test_what_nodes_held_and_sent_is_a_table(tmp_path):
    """The second life of a node counts what it sends from nothing."""
    synthetic.make(tmp_path, "valid", 100)
    told = [(9_000, 500, 2_000), (7_000, 800, 3_000), (100, 900, 50)]
    with (tmp_path / "trace.jsonl").open("a") as trace:
        for data, log, sent in told:
            figures = {"data_bytes": data, "log_bytes": log, "sent_bytes": sent}
            event = {"index": 10**6, "time": 0, "node": "n7", "kind": "usage", "data": figures}
            trace.write(json.dumps(event) + "\n")
    text = [part.strip() for part in report(tmp_path).text if part.strip()]
    at = text.index("n7")
    assert text[at - 1] == "Sent"
    assert text[at + 1 : at + 5] == ["9,000", "100", "900", "3,050"]


def test_a_valid_run_without_faults_says_that_it_shows_little(tmp_path):
    synthetic.make(tmp_path, "valid", 200)
    ops = [op for op in history.read(tmp_path / "history.jsonl") if op.process != NEMESIS]
    history.write(tmp_path / "history.jsonl", ops)
    (tmp_path / "schedule.yaml").write_text("faults: []\n")
    page = report(tmp_path)
    assert "No faults" in page.h1
    assert any("No faults" in text for text in page.text if text != page.h1)


def test_an_unknown_run_says_why(tmp_path):
    synthetic.make(tmp_path, "unknown", 200)
    assert mentions(report(tmp_path).h1, "Unknown:", "60 s", "812 operations", "key 3", "linearizability")


def test_who_led_before_and_after_does_not_stretch_an_anomaly(tmp_path):
    """The leaders of third-party systems are shown, but are no part of the anomaly's time."""
    synthetic.make(tmp_path, "linearizability", 1000)
    before = report(tmp_path)
    path = tmp_path / "results.json"
    judged = msgspec.json.decode(path.read_bytes())
    last = len((tmp_path / "trace.jsonl").read_text().splitlines()) - 1
    for anomaly in (a for found in judged["results"] for a in found.get("anomalies", [])):
        anomaly |= {"trace_indexes": [0, last], "data": {"leaders": ["n0"]}}
    path.write_bytes(msgspec.json.encode(judged))
    after = report(tmp_path)
    assert after.h1 == before.h1
    assert f"trace event {last}" in " ".join(after.text)


def test_a_trace_anomaly_shows_its_events_in_words(tmp_path):
    synthetic.make(tmp_path, "invariant", 400)
    page = report(tmp_path)
    assert mentions(page.h1, "split brain", "leader", "term 2")
    assert "became leader in term 1" in page.text
    assert "became leader in term 2" in page.text
    assert "became candidate in term 1" not in page.text


def test_the_witnesses_are_in_the_table_and_others_are_not(tmp_path):
    made = synthetic.make(tmp_path, "linearizability", 1000)
    page = report(tmp_path)
    named = {index for anomaly in made.results[0].anomalies for index in anomaly.op_indexes}
    rows = {text for text in page.text if re.fullmatch(r"\d+\u2013\d+", text)}
    assert rows == {f"{a}\u2013{b}" for a, b in _pairs(made.ops) if a in named or b in named}


def _pairs(ops):
    open_ = {}
    for op in ops:
        if op.type == "invoke":
            open_[op.process] = op.index
        else:
            yield open_.pop(op.process), op.index


def test_replay_commands_come_from_the_run(tmp_path):
    place = tmp_path / "store" / "made up" / "20260101T000000Z-7"
    synthetic.make(place, "cycle", 200)
    text = report(place).text
    assert f"splitbrain replay {run_id(place)} --store {tmp_path / 'store'}" in text
    command = next(part for part in text if part.startswith("splitbrain test "))
    assert "--system raft --workload list-append --nemesis partition,kill --nodes 5 --time-limit 5" in command
    assert "--seed 7 --env sim" in command


def test_the_command_from_parts_has_the_settings_that_are_not_the_usual_ones(tmp_path):
    synthetic.make(tmp_path, "cycle", 200)
    spec = yaml.safe_load((tmp_path / "run.yaml").read_text())
    told = {"concurrency": "2n", "quiet": 14.0, "rate": 20.5, "transport": "tcp", "stop_on_violation": True}
    told |= {"args": ["-x y"], "options": {"config": {"appendfsync": "no"}, "init_timeout_s": 3}}
    (tmp_path / "run.yaml").write_text(yaml.safe_dump(spec | told))
    command = next(part for part in report(tmp_path).text if part.startswith("splitbrain test "))
    before, _, flags = command.partition(" --time-limit 5 ")
    assert "--arg '-x y'" in before
    assert shlex.split(flags) == [
        *("--quiet", "14", "--rate", "20.5", "--stop-on-violation"),
        *("--seed", "7", "--env", "sim", "--transport", "tcp"),
        *("--option", 'config={"appendfsync":"no"}', "--option", "init_timeout_s=3"),
        "--exact",
    ]


def test_the_command_names_the_drivers_and_checks(tmp_path):
    synthetic.make(tmp_path, "cycle", 200)
    spec = yaml.safe_load((tmp_path / "run.yaml").read_text())
    functions = {"drivers": ["my checks.py:order"], "eventually": ["my checks.py:charged"]}
    (tmp_path / "run.yaml").write_text(yaml.safe_dump(spec | functions))
    command = next(part for part in report(tmp_path).text if part.startswith("splitbrain test "))
    assert 'drivers=["my checks.py:order"]' in shlex.split(command)
    assert 'eventually=["my checks.py:charged"]' in shlex.split(command)


def test_clients_of_spares_have_their_own_rows(tmp_path):
    synthetic.make(tmp_path, "valid", 100, lanes=8)
    spec = yaml.safe_load((tmp_path / "run.yaml").read_text())
    (tmp_path / "run.yaml").write_text(yaml.safe_dump(spec | {"nodes": 3, "spares": 1, "concurrency": "2n"}))
    assert payload(run_report(tmp_path).read_text())["lanes"] == 8


@pytest.mark.parametrize(
    ("result", "tag"),
    [
        (Result("valid", "a"), "valid"),
        (Result("valid", "a", why="not checked: idle", reason="not-checked"), "not-checked"),
        (Result("valid", "raft-invariants", why="not checked: leases"), "partly-checked"),
        (Result("valid", "a", why="short", reason="short-faults"), "partly-checked"),
    ],
)
def test_only_a_checker_that_checked_everything_is_shown_as_valid(tmp_path, result, tag):
    synthetic.make(tmp_path, "valid", 20)
    (tmp_path / "results.json").write_bytes(msgspec.json.encode({"verdict": "valid", "results": [result]}))
    assert re.findall(r'class="tag ([\w-]+)"', run_report(tmp_path).read_text()) == [tag]


def test_a_run_links_to_its_campaign_and_a_minimized_one_to_its_original(tmp_path):
    campaign = tmp_path / "20260101T000000Z-1"
    run = campaign / "runs" / "00001-raft"
    for place, parents in ((run, [campaign]), (run / "shrunk", [campaign, run])):
        synthetic.make(place, "valid", 20)
        links = [(place / link).resolve() for link in report(place).links if link.startswith("..")]
        assert links == [parent.resolve() / "report.html" for parent in parents]


def test_the_timeline_has_the_events_around_a_failure_in_words(tmp_path, monkeypatch):
    monkeypatch.setattr(node_entries, "BEFORE", 15)
    monkeypatch.setattr(node_entries, "AFTER", 2)
    synthetic.make(tmp_path, "invariant", 400)
    trace = tmp_path / "trace.jsonl"
    trace.write_text(trace.read_text().replace('"commit"', '"new_kind"'))
    page = run_report(tmp_path).read_text()
    gaps = payload(page)["records"]["gaps"]
    assert gaps[-1]["start"] > payload(page)["anomalies"][0]["moment"]
    shown = [entry["time"] for entry in entries(page) if entry["text"].startswith("reported new kind: index")]
    traced = [json.loads(line)["time"] for line in trace.read_text().splitlines() if "new_kind" in line]
    traced = [time for time in traced if time < gaps[-1]["stop"]]
    assert (
        set(shown)
        == {time for time in traced if not any(gap["start"] < time < gap["stop"] for gap in gaps)}
        != set()
    )


def test_faults_by_hand_are_named_and_played_again(tmp_path):
    synthetic.make(tmp_path, "cycle", 200)
    spec = yaml.safe_load((tmp_path / "run.yaml").read_text())
    fault = {"start_ms": 1, "stop_ms": 2, "family": "kill", "shape": "all", "target": "all"}
    (tmp_path / "run.yaml").write_text(yaml.safe_dump(spec | {"nemesis": [], "faults": [fault, fault]}))
    text = report(tmp_path).text
    assert "kill:all (explicit schedule)" in text
    command = next(part for part in text if part.startswith("splitbrain test "))
    assert f" --schedule {shlex.quote(str(tmp_path.resolve()))}/schedule.yaml" in command


def test_data_of_a_system_cannot_become_markup(tmp_path):
    synthetic.make(tmp_path, "hostile", 300)
    page = report(tmp_path)
    assert synthetic.HOSTILE in page.text
    assert [s.get("type") for s in page.scripts] == ["application/octet-stream", None]


def test_a_page_fetches_nothing_and_may_run_only_its_own_script(tmp_path):
    synthetic.make(tmp_path, "linearizability", 400)
    path = run_report(tmp_path)
    page = Text(path.read_text("utf-8"))
    assert all(link.startswith(("#", "data:")) for link in page.links)
    assert "default-src 'none'" in path.read_text("utf-8")


def test_the_same_folder_gives_the_same_bytes(tmp_path):
    synthetic.make(tmp_path, "linearizability", 300)
    assert run_report(tmp_path).read_bytes() == run_report(tmp_path).read_bytes()


@pytest.mark.parametrize("kind", ["linearizability", pytest.param("cycle", marks=pytest.mark.nightly)])
def test_a_large_run_stays_small_enough(tmp_path, kind):
    synthetic.make(tmp_path, kind, 8000)
    assert run_report(tmp_path).stat().st_size < synthetic.PAGE_BYTES_MAX


def test_a_cut_off_history_is_shown_up_to_the_cut(tmp_path):
    synthetic.make(tmp_path, "valid", 300)
    path = tmp_path / "history.jsonl"
    lines = path.read_bytes().splitlines(keepends=True)
    path.write_bytes(b"".join(lines[:100]) + lines[100][:20])
    (tmp_path / "results.json").unlink()
    page = report(tmp_path)
    assert mentions(page.h1, "Unknown:", "No checker")
    assert any(mentions(text, "truncated", "line 100") for text in page.text)
    assert any("results.json is missing" in text for text in page.text)


@pytest.mark.parametrize("damaged", ["run.yaml", "schedule.yaml", "results.json", "trace.jsonl"])
def test_a_damaged_file_is_named_and_the_rest_is_shown(tmp_path, damaged):
    synthetic.make(tmp_path, "linearizability", 300)
    (tmp_path / damaged).write_bytes(b"{[\xff: not this")
    assert any(damaged in text and "corrupt" in text for text in report(tmp_path).text)


def test_threads_and_nodes_of_another_versions_run_are_still_known(tmp_path):
    synthetic.make(tmp_path, "valid", 300, lanes=7)
    path = tmp_path / "run.yaml"
    path.write_text(path.read_text() + "a_field_of_the_future: {}\n")
    run = run_reader.read(tmp_path)
    assert run.lanes() == 7
    assert run.nodes() == list(synthetic.NODES)
    path.unlink()
    run = run_reader.read(tmp_path)
    assert run.lanes() == len({op.process for op in run.history if op.process != NEMESIS})
    assert run.nodes() == list(synthetic.NODES)


def test_what_is_no_run_gets_one_line(tmp_path):
    with pytest.raises(UsageError, match=r"^[^\n]*neither run.yaml nor history.jsonl$"):
        run_report(tmp_path)
    with pytest.raises(UsageError, match=r"^[^\n]*no such directory[^\n]*$"):
        run_report(tmp_path / "nowhere")


def test_foreign_shapes_of_faults_results_and_values_are_shown_as_they_are(tmp_path):
    ops = [
        Op(
            0,
            0,
            NEMESIS,
            "info",
            "membership",
            value={"fault": 0, "phase": "start", "targets": "n1", "detail": 3},
        ),
        Op(1, 5, 0, "invoke", "poll", value={"k": [[1, [2]]]}),
        Op(2, 9, 0, "ok", "poll", key=[1, "x"], value={"k": [[1, [2]]]}),
        Op(3, 9, 7, "ok", "poll"),
        Op(
            4,
            11,
            NEMESIS,
            "info",
            "membership",
            value={"fault": 0, "phase": "stop", "evidence": {"nodes": 4}},
        ),
        Op(5, 12, NEMESIS, "info", "kill", value={"fault": 1, "phase": "start", "targets": ["n1"]}),
        Op(
            6,
            13,
            NEMESIS,
            "info",
            "kill",
            value={"fault": 1, "phase": "stop", "evidence": {"nodes": {"n1": 4}}},
        ),
    ]
    history.write(tmp_path / "history.jsonl", ops)
    results = [Result("invalid", "other", [Anomaly("odd", [1, 2, 99], [5], "", {"key": {"a": 1}})])]
    judged = {"verdict": "invalid", "results": results}
    (tmp_path / "results.json").write_bytes(msgspec.json.encode(judged))
    page = report(tmp_path)
    assert page.h1.startswith('Invalid: on key {"a":1}, odd')
    assert '{"k":[[1,[2]]]}' in page.text


# --- columns ----------------------------------------------------------------------------------------------


def unpack(text):
    """Read the payload as its documentation describes it."""
    raw = zlib.decompress(base64.b64decode(text))
    size = int.from_bytes(raw[:4], "little")
    header = msgspec.json.decode(raw[4 : 4 + size])
    at, found = 4 + size, {}
    for name, length in header["columns"]:
        found[name] = list(_varints(raw[at : at + length]))
        at += length
    assert at == len(raw)
    return header, found


def _varints(data):
    n = shift = 0
    for byte in data:
        n |= (byte & 127) << shift
        shift += 7
        if byte < 128:
            yield n
            n = shift = 0


def fit(ops, extra, budget, witnesses):
    """Return ``columns.fit`` for ops whose processes each have their own row in the timeline."""
    operations = Operations(History.from_ops(ops))
    return columns.fit(operations, timeline_rows(operations), extra, budget, witnesses)


def test_columns_hold_every_op():
    ops = [
        Op(3, 10, 0, "invoke", "write", 1, 5, "n0"),
        Op(4, 1 << 40, 1, "invoke", "read", 1, None, "n1"),
        Op(6, 12, 0, "info", "write", 1, 5, "n0", "timeout"),
        Op(7, 13, 1, "ok", "read", 1, 5, "n1"),
        Op(8, 14, 11, "invoke", "read", "1"),
        Op(9, 15, 11, "ok", "read", "1", None),
    ]
    header, found = unpack(fit(ops, {"end": 9}, 10**6, frozenset())[0])
    assert header["end"] == 9
    assert header["count"] == 6
    assert _summed(found["index"]) == [3, 4, 6, 7, 8, 9]
    assert _summed(found["time"]) == [10, 1 << 40, 12, 13, 14, 15]
    assert [header["processes"][n] for n in found["process"]] == ["0", "1", "0", "1", "11", "11"]
    assert found["type"] == [0, 0, 3, 1, 0, 1]
    # key 1 and key "1" are two keys
    assert found["key"] == [0, 0, 0, 0, 1, 1]
    # new, none, as invoked, the first text again, none, new (a read that found nothing)
    assert found["value"] == [2, 0, 1, 3, 0, 2]
    assert header["texts"] == ["5", "null"]
    assert [header["errors"][n] for n in found["error"]] == ["", "", "timeout", "", "", ""]


def _summed(deltas):
    total, out = 0, []
    for z in deltas:
        total += z >> 1 if z % 2 == 0 else -((z + 1) >> 1)
        out.append(total)
    return out


def test_long_values_are_truncated_except_in_cited_operations():
    long = ["x" * 50 + str(n) for n in range(400)]
    ops = [Op(n, n, n, "invoke", "write", None, text) for n, text in enumerate(long)]
    whole = len(fit(ops, {}, 10**6, frozenset())[0])
    packed, notes = fit(ops, {}, whole - 1, frozenset({7}))
    header, found = unpack(packed)
    assert len(packed) < whole
    assert len(notes) == 1
    assert header["count"] == 400
    assert long[7] in header["texts"]
    assert long[8] not in header["texts"]
    assert found["value"][7] == 2


def test_a_run_too_large_is_thinned_and_keeps_each_witness_whole():
    ops = []
    for n in range(3000):
        ops.append(Op(2 * n, 1000 * n, n % 5, "invoke", "write", n, n * 7919))
        ops.append(Op(2 * n + 1, 1000 * n + 500, n % 5, "ok", "write", n, n * 7919))
    packed, notes = fit(ops, {}, 9000, frozenset({1234}))
    header, found = unpack(packed)
    kept = _summed(found["index"])
    assert len(packed) <= 9000
    assert "one in" in notes[0]
    assert {1234, 1235} <= set(kept)
    assert all(index ^ 1 in kept for index in kept)
    assert 0 < header["count"] < 3000


# --- words ------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("ns", "text"),
    [(0, "0.000"), (999_999, "0.000"), (4_103_900_000, "4.103"), (-1_500_000_000, "\u22121.500")],
)
def test_seconds_are_cut_so_that_order_is_kept(ns, text):
    assert prose.seconds(ns) == text


def test_a_text_is_not_cut_inside_a_number():
    assert prose.cut("[101,102,103]", 8) == "[101,\u2026"
    assert prose.shorten("[101,102,103]", 8).startswith("[101,102\u2026")
    assert prose.cut("1" * 9, 4) == "111\u2026"


def test_a_sentence_gets_no_full_stop_after_an_ellipsis():
    assert [prose.sentence(text)[-1] for text in ("it failed", "it failed \u2026")] == [".", "\u2026"]


def test_values_read_as_people_write_them():
    assert prose.value("cas", [1, 2]) == "1 → 2"
    assert (
        prose.value("txn", [["append", 1, 5], ["r", 1, [5]], ["r", 2, None]]) == "append 1 5, r 1 = [5], r 2"
    )
    assert prose.value("read", [1, 2]) == "[1,2]"
    assert prose.listing(["a", "b", "c"]) == "a, b and c"
    assert prose.listing([str(n) for n in range(9)], 3) == "0, 1 and 7 more"


@pytest.mark.parametrize(
    ("name", "found", "said"),
    [
        ("ok_ppm", 930_388, ("ok", "93.04 %")),
        ("calm_rate_milli", 46_008, ("calm rate", "46.0 per second")),
        ("longest_gap_ns", [1_906_101_126, 4_013_378_701], ("longest gap", "1.9\u20134.0 s")),
        ("latency_ms", {"p50": 4.97, "max": 1500}, ("latency", "p50 5 ms and max 1.5 s")),
        ("keys_decided", 1600, ("keys decided", "1,600")),
        ("byzantine", [], ("byzantine", "none")),
        ("families", {"kill": {"bit": 3}}, ("families", "kill")),
    ],
)
def test_what_checkers_looked_at_is_said_with_units(name, found, said):
    assert prose.measure(name, found) == said
