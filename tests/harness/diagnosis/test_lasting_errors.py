"""The warning about the crashes and lasting errors in the logs of a valid run."""

from __future__ import annotations

import msgspec
import pytest

from checkers.result import Result
from harness.campaigns.results.campaign_limitations import limitations
from harness.campaigns.results.hunt_coverage import Tried
from harness.campaigns.results.journal import decode_entry
from harness.diagnosis.case import of_run
from harness.diagnosis.console import Room, brief, run_headline
from harness.diagnosis.repeated_lines import LoggedError, logged_errors
from harness.limitations import Effect, Kind
from harness.report import run_report
from harness.storage import run_reader
from tests.harness.campaigns.test_warnings import valid
from tests.harness.diagnosis.runs import Run, S, cut
from tests.harness.report.node_logs import write_log

ERROR = "ERROR cannot open table {}: <b>corrupt</b> `file`"
RETRIES = (11, 13, 16)


def stored(directory, times, text=ERROR, *, heals=True, env="process", family=None):
    """Store a valid run that has a fault from 5 s to 10 s, and ends at 20 s."""
    run = Run()
    run.fault(0, 5 * S, "start", targets=["n0"], detail=cut("n0"))
    if heals:
        run.fault(0, 10 * S, "stop", targets=["n0"])
    if family:
        run.fault(1, 11 * S, "start", family=family, targets=["n0"])
    run.does(19 * S, 20 * S, "n1", "read", 1)
    run.write(directory, Result("valid", "stats"), Result("valid", "other", why="it has a remark"))
    for name, change in (("run.yaml", {"env": env}), ("results.json", {"verdict": "valid"})):
        fields = msgspec.yaml.decode((directory / name).read_bytes())
        (directory / name).write_bytes(msgspec.json.encode(fields | change))
    write_log(directory, [(at, text.format(at)) for at in times])
    return of_run(run_reader.read(directory))


@pytest.mark.parametrize(
    ("times", "changes", "warns"),
    [
        (RETRIES, {}, True),
        ((7, *range(11, 21)), {}, True),
        (RETRIES, {"text": "12:00 [error] cannot open table {}"}, True),
        (RETRIES, {"text": "INFO no error in table {}"}, False),
        ((1, *RETRIES), {}, False),  # it was logged before the fault too
        (range(11, 18), {}, False),  # it stopped
        ((18, 19, 20), {}, False),  # it has only begun
        ((11, 11, 11, 19), {}, False),  # a burst counts once
        ((11, 12, 21), {}, False),  # the last one is a part of the shutdown
        (range(6, 21), {"heals": False}, False),
        (RETRIES, {"env": "sim"}, False),
    ],
)
def test_only_a_new_error_that_lasts_until_the_end_counts(tmp_path, times, changes, warns):
    assert [error.nodes for error in logged_errors(stored(tmp_path, times, **changes))] == [["n0"]] * warns


def test_a_run_quotes_the_line_as_text_and_stays_valid(tmp_path):
    assert stored(tmp_path, RETRIES).verdict == "valid"
    for lines in (brief(tmp_path, Room(lines=10)).caveats, run_headline(tmp_path, verbose=True)):
        [warning] = (line for line in lines if "<b>corrupt</b> 'file'" in line)
        assert "nodes/n0" in warning
        assert "`ready`" in warning
    assert "&lt;b&gt;corrupt&lt;/b&gt; &#39;file&#39;" in run_report(tmp_path).read_text()


@pytest.mark.parametrize("tried", [None, Tried(workloads={}, shapes={})])
def test_campaigns_and_hunts_warn_once_of_each_error(tmp_path, tried):
    entries = [valid(number, "", "") for number in range(3)]
    entries[1].logged_errors = entries[2].logged_errors = logged_errors(stored(tmp_path, RETRIES))
    [warning] = limitations(entries, tried)
    assert (warning.kind, warning.effect) == (Kind.LASTING_ERROR, Effect.WARNING)
    assert all(part in warning.brief for part in ("2 valid", "runs/1", "corrupt", "`ready`"))


@pytest.mark.parametrize(("errors", "warnings"), [(3, 3), (5, 4)])
def test_a_campaign_counts_the_errors_that_it_does_not_quote(errors, warnings):
    entries = [valid(number, "", "") for number in range(errors)]
    for number, entry in enumerate(entries):
        entry.logged_errors = [LoggedError(f"error {number}", ["n0"], f"error {number}")]
    found = limitations(entries)
    assert len(found) == warnings
    assert ("2 more" in found[-1].subject) == (errors == 5)


def test_the_crash_in_an_earlier_journal_is_no_lasting_error():
    entry = valid(0, "", "")
    entry.logged_errors = [LoggedError("panic", ["n0"], "panic", is_crash=True)]
    assert not limitations([decode_entry(msgspec.json.encode(entry))])
