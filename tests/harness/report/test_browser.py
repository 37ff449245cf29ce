"""The pages in a real browser: what a reader clicks, zooms and sees."""

from __future__ import annotations

import json
from itertools import combinations
from urllib.parse import parse_qsl

import pytest

from checkers import check
from checkers.columns import History
from checkers.history import Op
from checkers.result import Anomaly
from harness.campaigns.output.html_report import campaign_report
from harness.report import history_report, run_report
from tests.harness.campaigns.stored import write_state
from tests.harness.diagnosis import runs
from tests.harness.report import synthetic
from tests.harness.report.chromium import OVERFLOWING, quiet
from tests.harness.report.histories import CYCLE, STALE, made
from tests.text import mentions

SECOND = 1_000_000_000
CTRL, SHIFT = 2, 8
PARTS = """[...document.querySelectorAll("#summary, .toolbar :is(label, button), #lanes, #tabs button, #details")]
  .filter((e) => e.checkVisibility()).map((e) => e.getBoundingClientRect())
  .map(({ x, y, width, height }) => ({ x, y, w: width, h: height }))"""

pytestmark = pytest.mark.needs("chromium")


def overlapping(ops, start, stop, end):
    """Return the ops of the operations that ran at some time of [start, stop), as the page defines it."""
    open_, found = {}, []
    for op in ops:
        if op.type == "invoke":
            open_[op.process] = op
        else:
            found.append((open_.pop(op.process), op))
    found += [(op, None) for op in open_.values()]
    return sorted(
        op.index
        for invoke, done in found
        if (invoke.time < stop or stop >= end) and (end if done is None else done.time) >= start
        for op in (invoke, done)
        if op is not None
    )


def details(page):
    return page.eval("document.getElementById('details').innerText")


def address(page):
    return dict(parse_qsl(page.eval("location.hash.slice(1)")))


def texts(page):
    return [label["text"] for label in page.eval("splitbrain.picture().labels")]


def point(page, track_name, time):
    """Return the place in the window of a time in the first track of this name."""
    picture = page.eval("splitbrain.picture()")
    start, stop = page.eval("splitbrain.stretch()")
    track = next(track for track in picture["tracks"] if track["name"] == track_name)
    left, top = page.eval(
        "(() => { const c = document.getElementById('tracks'); if (innerWidth < 900) c.scrollIntoView();"
        f" document.getElementById('lanes').scrollTop = {track['y'] - 150};"
        " const box = c.getBoundingClientRect(); return [box.x, box.y]; })()"
    )
    x = picture["left"] + (time - start) / (stop - start) * (picture["right"] - picture["left"])
    return left + x, top + track["y"] + track["height"] / 2


def drag(page, x, y, by, modifiers=0):
    for kind, at in (("mousePressed", x), ("mouseMoved", x + by), ("mouseReleased", x + by)):
        button = {"button": "left", "buttons": 1, "clickCount": 1, "modifiers": modifiers}
        page.call("Input.dispatchMouseEvent", type=kind, x=at, y=y, **button)
    page.settle()


def are_apart(boxes):
    return not any(
        all(a[at] < b[at] + b[size] and b[at] < a[at] + a[size] for at, size in ("xw", "yh"))
        for a, b in combinations(boxes, 2)
    )


def assert_tidy(page):
    """Check that no part of the page, and no text in the timeline, is clipped or lies on another."""
    assert page.eval(OVERFLOWING) == []
    assert are_apart(page.eval(PARTS))
    labels = page.eval("splitbrain.picture().labels")
    width, height = page.eval("[tracks.clientWidth, tracks.clientHeight]")
    assert all(0 <= one["x"] <= width - one["w"] and 0 <= one["y"] <= height - one["h"] for one in labels)
    assert are_apart(labels)


def witnesses(run):
    return [op for op in run.ops if op.index in run.results[0].anomalies[0].op_indexes]


@pytest.mark.nightly_except("1366-False")
@pytest.mark.parametrize(("width", "dark"), [(1366, False), (1366, True), (390, False), (390, True)])
def test_the_timeline_opens_at_the_failure_and_works_by_mouse_and_keyboard(page, failed, width, dark):
    run, path = failed
    page.open(path, width, dark=dark)
    cited = witnesses(run)
    start, stop = page.eval("splitbrain.stretch()")
    assert start <= cited[0].time < cited[-1].time <= stop < run.end / 2
    assert {*synthetic.NODES, "faults", "log", f"client {cited[0].process}", "latency"} <= set(texts(page))
    assert sum("key 3" in text for text in texts(page)) >= len(cited) // 2
    assert "nonlinearizable" in details(page)
    assert page.eval("document.documentElement.scrollHeight") <= (900 if width > 1000 else 3500)
    assert_tidy(page)

    first = cited[0]
    page.mouse(*point(page, f"client {first.process}", first.time + 1_000_000))
    assert address(page)["op"] == str(first.index)
    assert mentions(details(page), first.f, first.node, "cut off", "anomaly 1")
    page.key("n")
    later = run.ops[[op.index for op in run.ops].index(int(address(page)["op"]))]
    assert (later.process % 10, later.time > first.time) == (first.process % 10, True)
    page.key("0")
    assert page.eval("splitbrain.stretch()")[0] == 0
    page.eval(
        "document.querySelectorAll('#panels details:not(.files-menu)').forEach((one) => (one.open = true))"
    )
    for tab in ("logs", "checks", "setup"):
        page.click(f"#tab-{tab}")
        assert_tidy(page)
    quiet(page)


def test_faults_roles_and_log_lines_show_their_details(page, failed):
    run, path = failed
    page.visit(f"{path.as_uri()}#from=0&to=2", 1366)
    cut, healed = run.faults[0]
    page.mouse(*point(page, "faults", cut + 10**8))
    assert mentions(details(page), "n2", "took effect", "blocked")
    page.mouse(*point(page, "n0", healed - 10**7))
    assert mentions(details(page), "n0: leader", "term 2")
    page.mouse(*point(page, "log", 0.55 * SECOND))
    assert mentions(details(page), "KeyError", "node.py")
    page.key("Escape")
    page.key("ArrowDown")
    assert "fault" in address(page)
    quiet(page)


def test_gestures_and_keys_move_the_range(page, failed):
    page.visit(f"{failed[1].as_uri()}#from=1&to=2", 1366)
    x, y = point(page, "latency", 1.5 * SECOND)
    quarter = x - point(page, "latency", 1.25 * SECOND)[0]

    def seconds():
        return pytest.approx([time / SECOND for time in page.eval("splitbrain.stretch()")], abs=0.01)

    drag(page, x, y, -quarter)
    assert seconds() == [1.25, 2.25]
    drag(page, x, y, quarter, SHIFT)
    assert seconds() == [1.75, 2]
    page.key("-")
    page.key("ArrowLeft")
    assert seconds() == [1.5, 2]
    page.call("Input.dispatchMouseEvent", type="mouseWheel", x=x, y=y, deltaX=0, deltaY=-120, modifiers=CTRL)
    page.eval("new Promise((done) => setInterval(() => splitbrain.stretch()[0] > 1.55e9 && done(), 20))")
    page.click("#failure")
    assert page.eval("splitbrain.stretch()")[0] <= witnesses(failed[0])[0].time


def test_filters_narrow_the_operations_and_the_address_keeps_the_view(page, failed):
    run, path = failed
    page.open(path, 1366)
    page.click("#all")
    for name, value in (("key", "2"), ("node", "n1"), ("client", "24")):
        page.type(f"#{name}", value)
    wanted = [op.index for op in run.ops if (op.key, op.node, op.process) == (2, "n1", 24)]
    assert page.eval("splitbrain.visibleOps()") == wanted != []
    page.click("#tab-operations")
    assert page.eval("rows.children.length") == len(wanted) // 2
    page.click("#rows a")
    assert address(page)["op"] == str(wanted[0])
    url, shown = page.eval("location.href"), page.eval("rows.innerText")
    page.visit("about:blank")
    page.visit(url, 1366)
    assert (page.eval("splitbrain.visibleOps()"), page.eval("rows.innerText")) == (wanted, shown)
    assert "n0" not in texts(page)
    page.visit(f"{path.as_uri()}#op=x&fault=99&anomaly=-1&from=9e99&to=&client=none&run=no&entry=0.5", 1366)
    assert "nonlinearizable" in details(page)
    quiet(page)


@pytest.mark.nightly
def test_links_lead_into_the_timeline_and_back_returns(page, failed):
    run, path = failed
    page.open(path, 1366)
    before = page.eval("splitbrain.stretch()")
    page.click("#tab-faults")
    page.click('#faults a[href="#fault=4"]')
    start, stop = page.eval("splitbrain.stretch()")
    assert start <= run.faults[4][0] <= stop
    assert "clock" in page.eval("document.getElementById('selected').innerText")
    page.eval("new Promise((done) => (addEventListener('hashchange', () => done()), history.back()))")
    page.settle()
    assert page.eval("splitbrain.stretch()") == before


def test_the_summarys_events_are_numbered_in_the_timeline_and_select_what_they_name(page, failed):
    page.open(failed[1], 1366)
    links = page.eval("[...document.querySelectorAll('header a.event')].map((link) => link.hash.slice(1))")
    numbers = {label["badge"] for label in page.eval("splitbrain.picture().labels")}
    assert numbers - {0} == set(range(1, len(links) + 1)) != set()
    page.click("header li:last-child a.event")
    assert dict(parse_qsl(links[-1]))["op"] == address(page)["op"]
    assert details(page).startswith("Operation")


def test_a_key_shows_its_legal_order_and_what_cannot_follow(page, tmp_path):
    found = made(STALE, step=SECOND)
    result = check(found, checker="linearizability", model="register")
    page.open(history_report(tmp_path / "page.html", found, [result], name="h", command="check h"), 390)
    page.click('#details a[href^="#key="]')
    steps = page.eval("[...document.querySelectorAll('#details .order li')].map((step) => step.innerText)")
    assert len(steps) == 3
    assert mentions(steps[1], "write 2", "leaves 2")
    assert mentions(steps[2], "read = 1", "cannot follow")
    assert_tidy(page)
    quiet(page)


def test_the_boxes_of_a_cycle_hold_their_labels_in_a_history_without_times(page, tmp_path):
    key = "account-" + "9" * 70
    lines = [(*line[:3], [[f, k.replace("x", key), v] for f, k, v in line[3]]) for line in CYCLE]
    found = made(lines)
    result = check(found, checker="list-append")
    page.open(history_report(tmp_path / "page.html", found, [result], name="h", command="check h"), 390)
    assert mentions(page.eval("document.querySelector('#details .box').innerText"), "T1", key)
    assert "op 2" in texts(page)
    assert "latency" not in texts(page)
    assert_tidy(page)
    assert page.eval("[...document.getElementById('key').options].map((one) => one.value)") == ["", key, "y"]
    quiet(page)


def test_a_shrunk_run_opens_on_its_minimized_version_and_hostile_values_stay_text(page, tmp_path):
    synthetic.make(tmp_path, "hostile", 300)
    synthetic.make(tmp_path / "shrunk", "invariant", 50)
    (tmp_path / "shrunk/shrunk.json").write_text(json.dumps({"sign": "", "tried": 9}))
    page.open(run_report(tmp_path))
    assert "ElectionSafety" in details(page)
    assert any("became leader" in text for text in texts(page))
    page.type("#run", "original")
    page.eval("new Promise((done) => setInterval(() => location.hash.includes('original') && done(), 20))")
    page.click("#details .evidence a")
    assert synthetic.HOSTILE in details(page)
    assert page.eval("[document.title.startsWith('Invalid: '), document.images.length]") == [True, 0]
    quiet(page)


@pytest.mark.parametrize("operations", [2000, pytest.param(100_000, marks=pytest.mark.nightly)])
def test_any_range_shows_exactly_its_operations(page, tmp_path, operations):
    run = synthetic.make(tmp_path, "valid", operations)
    path = run_report(tmp_path)
    assert path.stat().st_size < synthetic.PAGE_BYTES_MAX
    page.open(path)
    end = page.eval("splitbrain.stretch()")[1]
    assert f"{operations:,} operations" in details(page)
    for start, stop in ((0, 1), (0.25, 0.5), (end / SECOND - 1, end / SECOND), (0, end / SECOND)):
        seen = page.eval(f"(splitbrain.zoom({start!r}, {stop!r}), splitbrain.visibleOps())")
        assert seen == overlapping(run.ops, *page.eval("splitbrain.stretch()"), end)
    quiet(page)


@pytest.mark.nightly
def test_10_000_anomalies_make_no_large_page(page, tmp_path):
    """Each key is written eight times, and one read finds the third value."""
    answers = [*(("write", n) for n in range(1, 9)), ("read", 3), ("read", 8)]
    ops, asked = [], 0
    for key in range(10_000):
        for f, value in answers:
            for type_ in ("invoke", "ok"):
                told = None if (f, type_) == ("read", "invoke") else value
                ops.append(Op(len(ops), len(ops) * 150_000, key % 10, type_, f, key, told, f"n{key % 5}"))
            asked += 1
    found = History.from_ops(ops)
    judged = check(found, checker="linearizability", model="register")
    assert (asked, len(judged.anomalies)) == (100_000, 10_000)
    path = history_report(tmp_path / "page.html", found, [judged], name="h", command="check h")
    assert path.stat().st_size < synthetic.PAGE_BYTES_MAX
    page.open(path)
    assert page.eval("document.querySelectorAll('*').length") < 20_000
    told = page.eval("document.querySelector('.alike summary').textContent")
    assert mentions(told, "9,999 more", "199")
    quiet(page)


def test_a_campaign_page_filters_its_runs(page, tmp_path):
    runs = [
        {"folder": f"runs/{n}", "seed": n, "system": "raft", "bug": None, "workload": "register", "nemesis": ["kill"],
         "env": "sim", "verdict": "invalid" if n == 3 else "valid", "why": synthetic.HOSTILE, "anomalies": [],
         "operations": 10, "ok": 9, "bite": {}, "elapsed_s": 0.5, "replay": f"splitbrain replay runs/{n}",
         "number": n, "cell": 1, "group": "", "expect": "valid"}
        for n in range(8)
    ]  # fmt: skip
    write_state(tmp_path, runs, code=1, gate={"passed": False, "lines": ["NOT MET: invalid runs 1"]})
    page.open(campaign_report(tmp_path), width=390)
    assert page.eval("document.documentElement.scrollWidth") <= 390
    assert "8 of 8" in page.eval("document.getElementById('matches').textContent")
    page.click("#surprises")
    assert "1 of 8" in page.eval("document.getElementById('matches').textContent")
    assert page.eval("document.images.length") == 0
    quiet(page)


def test_events_of_one_instant_keep_their_numbers_and_words_and_select_that_very_instant(page, tmp_path):
    run = runs.Run()
    run.event(SECOND // 2, "n0", "role", role="candidate", term=1)
    run.event(SECOND + 777, "n0", "role", role="leader", term=1)
    run.event(SECOND + 777, "n0", "append", index=1, entries=[[1, ""]])
    commit = run.event(2 * SECOND, "n0", "commit", index=1, term=1, entry_term=1)
    run.does(3 * SECOND, 4 * SECOND, "n0", "read", None, 1)
    run.write(tmp_path, runs.invalid("raft-invariants", Anomaly("CommittedIsDurable", [], [commit])))
    page.open(run_report(tmp_path), 1366)
    labels = {one["badge"]: one["text"] for one in page.eval("splitbrain.picture().labels") if one["text"]}
    assert (mentions(labels[1], "leader"), mentions(labels[2], "appended")) == (True, True)
    page.click(".events a")
    assert "n0: leader" in details(page)


def test_without_a_leader_a_role_is_labelled_with_the_height_at_which_it_began(page, tmp_path):
    run = runs.Run()
    run.event(SECOND, "n0", "role", role="proposer", height=6)
    run.event(2 * SECOND, "n0", "role", role="validator", height=7)
    runs.odd(run, tmp_path)
    (tmp_path / "run.yaml").write_text("{system: bft, nodes: 3}")
    page.open(run_report(tmp_path), 1366)
    assert any(mentions(one["text"], "from height 7") for one in page.eval("splitbrain.picture().labels"))
