"""Lists of runs present the anomalies of a user's checker as they do the built-in ones."""

import msgspec

from harness.executing.entries.journal_entry import Entry
from harness.serving.rows import of_entry, of_folder

CHECKER = """from splitbrain.checkers import *
__splitbrain__ = dict(anomalies=Anomalies(AnomalyType("odd", "it was {0}", Severity.{1})))
def check(operations):
    yield "odd", operations[:1], "see the first operation"
"""


def test_lists_show_its_meaning_and_put_liveness_last(call, tmp_path):
    late, wrong = tmp_path / "late.py", tmp_path / "wrong.py"
    late.write_text(CHECKER.format("tardy", "LIVENESS"))
    wrong.write_text(CHECKER.format("oversold", "SAFETY"))
    campaign = tmp_path / "campaign.yaml"
    campaign.write_text(
        f"name: own\ndefaults: {{nodes: 1, time_limit: 0.2}}\nmatrix: {{checkers: [[{late}], [{wrong}]]}}\nseeds: 1"
    )
    assert call("run", str(campaign), "--no-shrink", "--jobs", "1").code == 1
    journal = next(tmp_path.rglob("runs.jsonl"))
    page = journal.with_name("report.html").read_text()
    assert page.index("<h3>It was oversold") < page.index("<h3>It was tardy")
    run = msgspec.json.decode(journal.read_bytes().splitlines()[-1], type=Entry)
    assert of_entry(run, "own", "").meaning == "it was oversold"
    assert of_folder(journal.parent / run.folder, "own", "").meaning == "it was oversold"
