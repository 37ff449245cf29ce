"""A campaign's summaries lead with its result and the criterion that decided it, and count runs as its gate does."""

from __future__ import annotations

import re
from urllib.parse import unquote

import msgspec
import pytest

from harness.campaigns.output.html_report import campaign_report
from harness.campaigns.output.markdown_summary import relocated
from harness.cli.test import progress_text
from harness.executing.entries.journal_entry import Figures, figures
from tests.harness.campaigns.entries import entry
from tests.harness.campaigns.stored import CAUGHT, store, summary_of
from tests.text import mentions


@pytest.mark.parametrize(
    ("other", "word", "reason"),
    [
        ([], "passed", "every criterion"),
        ([{"verdict": "unknown"}], "inconclusive", "unknown runs: 1"),
        ([{"verdict": "unknown"}, {"verdict": "invalid"}], "failed", "1 new failure"),
        ([{"verdict": "unknown", "refused": True}], "inconclusive", "could not start"),
        ([{"verdict": "unknown", "refused": True}, {"verdict": "invalid"}], "failed", "1 new failure"),
        ([{"verdict": "unknown", "failed": True}], "inconclusive", "bug in splitbrain"),
        ([{"verdict": "unknown"}, {"expect": "invalid", "cell": 5}], "failed", "not caught"),
    ],
)
def test_the_page_and_the_summary_begin_with_what_decided(tmp_path, other, word, reason):
    runs = [entry(n, **fields) for n, fields in enumerate([{}, CAUGHT, *other])]
    store(tmp_path, runs)
    headline = re.search("<h1>(.*)</h1>", campaign_report(tmp_path).read_text())[1]
    assert mentions(headline, word.capitalize(), reason)
    title, _, first, *_ = summary_of(tmp_path, runs).splitlines()
    assert title == f"# c: {word}"
    assert reason in first.lower()


def test_a_campaign_of_an_earlier_release_is_inconclusive_too(tmp_path):
    store(tmp_path, [entry(verdict="unknown")], has_codes=False)
    assert mentions(campaign_report(tmp_path).read_text(), "Inconclusive</span>", "unknown runs: 1")


def test_expected_failures_are_nowhere_counted_as_invalid(tmp_path):
    runs = [entry(0), entry(1, verdict="unknown"), entry(2, expect="invalid", cell=9), entry(3, **CAUGHT)]
    store(tmp_path, runs)
    page = campaign_report(tmp_path).read_text()
    for text in (page, summary_of(tmp_path, runs)):
        assert mentions(text, "1 valid", "1 unknown", "1 failed as expected", "1 without", "invalid runs: 0")
        assert not re.search(r"\b(1 invalid|2 valid)", text)
    assert "tag invalid" not in page


def test_the_trend_keeps_its_fields_and_reads_older_lines():
    assert figures([entry(**CAUGHT)]).invalid == 1
    older = msgspec.json.decode(b'{"runs": 3, "valid": 2, "invalid": 1}', type=Figures)
    assert older.verdicts == "3 runs: 2 valid, 1 invalid, 0 unknown"


@pytest.mark.parametrize("name", ["summary.md", "out/deep/summary.md", "my (store)/c/copy.md"])
def test_links_work_from_a_copy_of_the_summary(tmp_path, name):
    directory = tmp_path / "my (store)" / "c"
    runs = [entry(rows={"Crashes](x)": "kill"})]
    text = summary_of(directory, runs)
    copy = tmp_path / name
    _report, target = re.findall(r"(?<!\\)\]\(([^\s()]+)\)", relocated(text, directory, copy))
    assert (copy.parent / unquote(target)).resolve() == directory.resolve() / "runs/0/report.html"


def test_progress_never_exceeds_its_total():
    assert progress_text(62, 62, 1000).startswith("62 of about 62 s")
    assert mentions(progress_text(94, 62, 1000), "94 s", "1,000")
    assert "62" not in progress_text(94, 62, 1000)
