"""The tabs of a run's page, their counts, and the address that holds the view. test_firefox.py repeats these."""

from __future__ import annotations

from urllib.parse import parse_qsl

import pytest

from harness.planning.spec import RunSpec
from harness.report import run_report
from harness.running.run import execute
from harness.storage import logs, run_reader
from harness.storage.steps_file import read_steps
from nemeses.fault import Fault
from tests.harness.report.chromium import quiet
from tests.text import mentions

pytestmark = pytest.mark.needs("chromium")


def visit(page, report, fragment=""):
    page.visit("about:blank")
    page.visit(f"{report.as_uri()}#{fragment}", 1280, 720)


def text(page, selector):
    return page.eval(f"document.querySelector('{selector}').innerText")


def column(page, selector):
    return page.eval(f"[...document.querySelectorAll('{selector}')].map((one) => one.innerText)")


def address(page):
    return dict(parse_qsl(page.eval("location.hash.slice(1)")))


def is_on_screen(page, selector):
    return page.eval(
        f"(() => {{ const e = document.querySelector('{selector}'), b = e.getBoundingClientRect();"
        " return e.contains(document.elementFromPoint(b.x + Math.min(b.width / 2, 20), b.y + b.height / 2)); })()"
    )


def back(page):
    page.eval("new Promise((done) => (addEventListener('hashchange', () => done()), history.back()))")
    page.settle()


def test_a_link_opens_on_its_operation_and_each_tab_follows_it(page, failed):
    run, report = failed
    operation = next(op for op in run.ops if op.type == "invoke" and op.time > run.faults[2][0])
    visit(page, report, f"op={operation.index}")
    assert mentions(text(page, "#details"), operation.f, f"{operation.index}\u2013")
    assert all(is_on_screen(page, part) for part in ("h1", "#pinned", "#details h3"))
    page.click("#tab-operations")
    assert text(page, "#rows .current a").startswith(f"{operation.index}\u2013")
    assert is_on_screen(page, "#rows .current")
    page.click("#tab-logs")
    assert abs(float(text(page, "#lines .current a").split()[0]) - operation.time / 1e9) < 0.02
    page.click("#tab-faults")
    assert column(page, "#faults .current td:first-child") == ["2"]
    assert column(page, "#tabs .count") == ["1,000", str(len(run.faults))]
    back(page)
    assert (address(page)["tab"], is_on_screen(page, "#lines .current")) == ("logs", True)
    visit(page, report, "op=999999")
    assert "no operation 999999" in text(page, "#trouble")
    quiet(page)


def test_a_search_covers_the_whole_run_and_the_address_keeps_it(page, failed):
    run, report = failed
    invoked = [op for op in run.ops if op.type == "invoke"]
    last = invoked[-1]
    visit(page, report, "tab=operations&from=0&to=0.1")
    for search in (f"index {last.index}", str(last.index), f"{last.time // 10**6 / 1000:.3f} s"):
        page.type("#find", search)
        assert any(index.startswith(f"{last.index}\u2013") for index in column(page, "#rows a"))
    page.type("#find", f"client {last.process} key {last.key}")
    wanted = sum((op.process, op.key) == (last.process, last.key) for op in invoked)
    assert text(page, "#matches").startswith(f"{wanted} of 1,000")
    page.type("#find", "read")
    page.click('[data-column="latency"] button')
    began = {}
    latencies = {}
    for op in run.ops:
        if op.type == "invoke":
            began[op.process] = op
        elif op.f == "read":
            latencies[f"{began[op.process].index}\u2013{op.index}"] = op.time - began[op.process].time
    rows = column(page, "#rows a")
    assert [latencies[row] for row in rows] == sorted(latencies.values(), reverse=True)[: len(rows)]
    visit(page, report, page.eval("location.hash.slice(1)"))
    assert (column(page, "#rows a"), page.eval("document.getElementById('find').value")) == (
        rows,
        "read",
    )
    page.eval("document.getElementById('operation-list').scrollTop = 1e6")
    page.settle()
    assert len(column(page, "#rows a")) > len(rows)
    quiet(page)


def test_logs_have_the_full_width_a_search_and_levels(page, failed):
    visit(page, failed[1], "tab=logs&level=warnings")
    assert page.eval("document.getElementById('log-list').offsetWidth") == 1280
    error, warning = column(page, "#lines :is(.error, .warning) .text")
    assert (error.split()[0], warning) == ("KeyError:", 'peer is slow peer="n2"')
    assert text(page, "#log-count").startswith("2 of")
    page.click("#lines .error .text")
    assert "node.py" in text(page, "#lines .current pre")
    page.key("ArrowDown")
    assert text(page, "#lines .current .text").startswith("peer is slow")
    page.type("#level", "")
    page.type("#log-find", "page 19")
    assert len(column(page, "#lines tr")) == sum("19" in str(number) for number in range(200))
    assert address(page)["log"] == "page 19"
    quiet(page)


def test_a_pinned_track_and_the_axis_stay_in_view(page, failed):
    visit(page, failed[1], "large=clients")
    before = {track["name"]: track for track in page.eval("splitbrain.picture().tracks")}
    for action in ("Enlarge", "Pin"):
        page.click(f'[title="{action} throughput"]')
    first = page.eval("splitbrain.picture().tracks[0]")
    assert (first["name"], first["height"] > before["throughput"]["height"]) == ("throughput", True)
    page.eval("document.getElementById('lanes').scrollTop = 1e6")
    assert is_on_screen(page, '[title="Pin throughput"]')
    assert (address(page)["pin"], address(page)["large"]) == ("throughput", "clients,throughput")
    quiet(page)


def test_the_address_keeps_the_filters_of_steps_and_the_page_says_what_it_lacks(page, raft):
    visit(page, raft, "steps")
    page.type("#step-scope", "all")
    assert len(column(page, ".step")) == len(read_steps(raft.parent).steps)
    page.type("#step-find", "request_vote")
    shown = column(page, ".step .gutter")
    visit(page, raft, page.eval("location.hash.slice(1)"))
    assert column(page, ".step .gutter") == shown
    assert column(page, "#states .path")[:3] == ["(process)", "role", "leader"]
    page.click("#step-next")
    assert address(page)["step"].startswith(address(page)["node"])
    page.eval("document.querySelectorAll('#states details').forEach((group) => (group.open = true))")
    page.type("#step-find", "no such words")
    assert "4611686018427387904" not in text(page, "#states")
    assert text(page, "#step-count").startswith("No step")
    visit(page, raft, "step=n0:99999")
    assert "no step n0:99999" in text(page, "#step-trouble")
    quiet(page)


@pytest.mark.nightly
@pytest.mark.needs("docker")
def test_a_run_in_docker_has_its_counts_its_outage_and_its_logs(page, tmp_path):
    kill = Fault(start_ms=1500, stop_ms=3000, family="kill", shape="all", target="all")
    execute(
        RunSpec(env="docker", nodes=3, time_limit=6, rate=40, quiet=1, faults=[kill]), tmp_path, report=False
    )
    invoked = sum(op.type == "invoke" for op in run_reader.read(tmp_path).history)
    visit(page, run_report(tmp_path), "fault=0")
    assert column(page, "#tabs .count") == [f"{invoked:,}", "1"]
    assert mentions(text(page, "#details"), "Outage", "nothing succeeded", "Median latency")
    page.click("#tab-logs")
    assert mentions(text(page, "#lines"), "Fault begins", "killed")
    assert len(column(page, ".files-menu a")) == len(logs.log_files(tmp_path)) == 3
    quiet(page)
