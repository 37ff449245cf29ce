"""What the console and summary.md say about the runs of a campaign."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace

from markdown_it import MarkdownIt

from harness.campaigns.criteria.pass_criteria import Judgement
from harness.campaigns.failures.shrink_failures import Minimized
from harness.campaigns.output.display import run_line
from harness.campaigns.results.campaign_limitations import limitations
from harness.cli.campaign_output import say_failure
from harness.cli.run import say_outcome, slow_python
from harness.diagnosis.identity import Identity, identities
from harness.executing.entries.journal_entry import figures
from splitbrain_io.printable import printable
from tests.harness.campaigns.entries import entry
from tests.harness.campaigns.stored import summary_of
from tests.harness.diagnosis.real_runs import ERROR, lost_write_and_outage
from tests.harness.report import synthetic
from tests.text import mentions


def test_a_failure_has_its_whole_explanation_and_every_kind_of_anomaly():
    why = "bank: " + "words " * 100 + "and the evidence"
    kinds = ["bank:lost-transfer", "bank:nil-balance"]
    failed = entry(verdict="invalid", why=why, sign=kinds[1], anomalies=kinds)
    assert why in run_line(failed)
    assert "also: bank:lost-transfer" in run_line(failed)


def test_a_warning_of_valid_runs_is_shown_once(capsys, tmp_path):
    runs = [entry(n, why=f"takeover: none took less than {n} ms") for n in (1, 2)] + [entry(3)]
    judgement = Judgement(True, [], 0, limitations=limitations(runs))
    say_outcome(
        SimpleNamespace(figures=figures(runs), runs=runs, known=[], baseline=[], trend=[]),
        judgement,
        Path("page"),
    )
    for text in (capsys.readouterr().out, summary_of(tmp_path, runs)):
        assert text.count("warning") == 1
        assert mentions(text, "2 valid runs", "runs/1", "takeover: none took")


def test_a_failure_that_is_not_shrunk_is_diagnosed(tmp_path, capsys):
    synthetic.make(tmp_path, "linearizability")
    say_failure(Minimized(entry(verdict="invalid"), tmp_path))
    assert mentions(capsys.readouterr().out, "n2 (leader)")


def test_the_second_failure_of_a_run_is_printed_with_its_own_title(tmp_path, capsys):
    def printed(failure):
        say_failure(Minimized(entry(verdict="invalid", sign=failure.sign, identities=[failure]), tmp_path))
        return capsys.readouterr().out

    worst, second = identities(lost_write_and_outage(tmp_path))
    assert not mentions(printed(worst), "second failure")
    _, _, title = printed(second).partition("second failure")
    assert mentions(title, "Outage", "power loss", ERROR)
    assert second.sign not in title


def test_the_python_of_debian_is_not_called_slow(monkeypatch):
    monkeypatch.setattr("sysconfig.get_config_var", lambda _: "--prefix=/usr")
    monkeypatch.setattr("sysconfig.get_scheme_names", lambda: ("deb_system",))
    assert slow_python() == ""


def test_outside_text_stays_text(tmp_path):
    why = (
        "![x](p.png) [a](b) *c* _d_ `e` ~~f~~ <b> &amp; $g$ | https://h.example www.i.example @j #1 k_l \x1b"
    )
    why = why.replace("`", "'")  # A failure's names in backticks are shown as code.
    failed = entry(verdict="invalid", why=why, identities=[Identity("mine:odd", description=why)])
    gate = {"passed": False, "lines": [why], "codes": [1]}
    text = summary_of(tmp_path, [failed], name=why, gate=gate).replace("[Report](report.html)", "")
    markdown = MarkdownIt().enable(["table", "strikethrough"])
    inline = [child for token in markdown.parse(text) for child in token.children or ()]
    assert sum(printable(why) in child.content.replace("\u2060", "") for child in inline) == 5
    assert not any(live in text for live in ("https://", "www.", "@j", "#1"))
