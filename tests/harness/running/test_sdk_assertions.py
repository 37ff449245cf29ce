"""Assertions inside nodes, as Antithesis's SDKs write them."""

import json
import sys
from urllib.request import urlopen

import pytest

import splitbrain
from checkers.runs.antithesis import check_run
from harness.campaigns.results.campaign_limitations import limitations
from harness.executing.entries.journal_entry import Entry
from harness.live.containers.base import BASE
from harness.live.third_party.sdk_output import FILE, SdkOutput
from tests.harness.live.engines import held_engine


def line(kind, message="m", *, hit=True, condition=True, must_hit=True):
    fields = {
        "assert_type": kind,
        "message": message,
        "hit": hit,
        "condition": condition,
        "must_hit": must_hit,
    }
    return json.dumps({"antithesis_assert": fields}) + "\n"


def checked(run, *files):
    (run / "assertions").mkdir()
    for number, text in enumerate(files):
        (run / "assertions" / f"n{number}.jsonl").write_text(text)
    return check_run(run)


@pytest.mark.parametrize(
    ("files", "verdict", "held"),
    [
        ([line("always")], "valid", {"m": True}),
        ([line("always"), line("always", condition=False)], "invalid", {"m": True}),
        ([line("always", hit=False, condition=False)], "valid", {"m": False}),
        ([line("reachability", must_hit=False, condition=False)], "invalid", {}),
        ([line("reachability", must_hit=False, condition=False, hit=False)], "valid", {}),
        ([line("sometimes", condition=False)], "valid", {"m": False}),
        ([line("sometimes"), line("sometimes", condition=False)], "valid", {"m": True}),
        (['{"antithesis_assert": {"hit": 1}}\n\x1b[2J\n'], "unknown", {}),
        (["[\n" + line("always", condition=False)], "invalid", {"m": True}),
    ],
)
def test_verdicts(tmp_path, files, verdict, held):
    (result,) = checked(tmp_path, *files)
    assert (result.verdict, result.coverage["held"]) == (verdict, held)
    assert result.why.isprintable()


def test_only_a_reachability_assertion_speaks_of_unreachable_code(tmp_path):
    reached = line("reachability", "a", must_hit=False, condition=False)
    (result,) = checked(tmp_path, reached + line("always", "b", condition=False))
    assert ["unreachable" in anomaly.explanation for anomaly in result.anomalies] == [True, False]


def test_other_output_gives_no_result(tmp_path):
    assert checked(tmp_path, '{"antithesis_sdk": {}}\n{"my_event": 1}\n') == []


def test_a_message_gives_a_harmless_signature(tmp_path):
    (result,) = checked(tmp_path, line("always", '../"a: b"\n<c>', condition=False))
    assert result.anomalies[0].type == "a-b-c-failed"


def test_lines_survive_an_sdk_that_empties_its_file(tmp_path):
    output = SdkOutput(tmp_path)
    (tmp_path / "nodes/n0").mkdir(parents=True)
    for written in (
        line("always", "a") + '{"anti',
        "\0\0" + line("always", "bb").strip(),
        line("always", "a"),
    ):
        (tmp_path / "nodes/n0" / FILE).write_text(written)
        output.collect()
    assert (tmp_path / "assertions/n0.jsonl").read_text() == line("always", "a") + line("always", "bb")


def test_a_campaign_reports_what_held_in_no_run():
    fields = {"number": 0, "cell": 0, "group": "", "expect": "valid", "folder": "", "seed": 1, "system": ""}
    fields |= {"bug": None, "workload": "", "nemesis": [], "env": "process", "verdict": "valid"}
    runs = [Entry(**fields, held={"retried": holds, "refunded": False}) for holds in (True, False)]
    (warning,) = (one.line for one in limitations(runs))
    assert "refunded" in warning
    assert "retried" not in warning


NODE = """
import os, socket, time
from antithesis.assertions import always, sometimes
sometimes(False, "a charge was retried")
always(False, "no <b>overdraft</b>", {"balance": -5})
open(os.environ["SPLITBRAIN_DATA"] + "/done", "w")
server = socket.create_server((os.environ["SPLITBRAIN_ADDRESS"], 8000))
time.sleep(600)
"""


def is_done(stack, _calls):
    stack["bank"].exec("sh", "-c", "test -e $SPLITBRAIN_DATA/done")


@pytest.mark.nightly
def test_the_python_sdk_in_a_process(tmp_path):
    group = f"Group('bank', command={[sys.executable, '-c', NODE]!r}, ports=[8000])"
    (tmp_path / "bank.py").write_text(
        f"from splitbrain import Group\n__splitbrain__ = {{'groups': [{group}]}}"
    )
    times = {"time_limit": 0.1, "quiet": 0, "options": {"settling_s": 0.1}}
    found = splitbrain.run(tmp_path / "bank.py", eventually=[is_done], store=tmp_path / "store", **times)
    assert found.signs == splitbrain.check(found.directory).signs == ["antithesis:no-b-overdraft-b-failed"]
    assert {result.verdict for result in found.results if result.checker != "antithesis"} == {"valid"}
    assert found.results[-1].coverage["held"]["a charge was retried"] is False
    assert "balance = -5" in found.diagnosis
    assert "<b>overdraft" not in found.report.read_text()


CONTAINED = """
def command(place):  # each start empties the file, and only the first one fails
    written = FIRST if place.starts == 1 else ""
    return ["sh", "-c", 'printf %s "$0" > $ANTITHESIS_SDK_LOCAL_OUTPUT; exec python3 -m http.server 80', written]

image, port = IMAGE, 80
"""


def is_contained(stack, _calls):
    assert stack["n0"].exec("hostname") == "n0\n"
    with urlopen(f"http://{stack['n0'].address(80)}/", timeout=5) as page:
        assert page.status == 200


@pytest.mark.nightly
@pytest.mark.needs("docker")
def test_functions_and_assertions_in_a_container(tmp_path, tmp_path_factory):
    constants = f"FIRST, IMAGE = {line('always', condition=False)!r}, {BASE!r}"
    (tmp_path / "web.py").write_text(constants + CONTAINED)
    kill = {"start_ms": 0, "stop_ms": 100, "family": "kill", "shape": "explicit", "target": ["n0"]}
    fields = {"env": "docker", "nodes": 1, "time_limit": 1, "faults": [kill], "options": {"settling_s": 0.5}}
    with held_engine(tmp_path_factory):
        found = splitbrain.run(
            tmp_path / "web.py", eventually=[is_contained], store=tmp_path / "store", **fields
        )
    assert found.signs == ["antithesis:m-failed"]
    assert "At some time" in found.diagnosis
    assert {result.verdict for result in found.results if result.checker != "antithesis"} == {"valid"}
