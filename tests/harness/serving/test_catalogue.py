"""The index of a store, while runs are added to it."""

from contextlib import closing
from threading import Event

from harness.serving import catalogue
from tests.harness.comparing.fake_campaigns import campaign, run


def test_a_campaign_that_was_stored_during_a_scan_is_in_the_next_view(tmp_path, monkeypatch):
    listed, requested = Event(), Event()
    folders, wait = catalogue._folders, catalogue.wait

    def slow_listing(place):
        names = folders(place)
        listed.set()
        requested.wait(30)
        return names

    def request_waits(scans, patience_s):
        requested.set()
        wait(scans, patience_s)

    monkeypatch.setattr(catalogue, "_folders", slow_listing)
    with closing(catalogue.Catalogue(tmp_path)) as index:
        index.view(0)
        assert listed.wait(30)
        campaign(tmp_path, "late", [run(0)])
        monkeypatch.setattr(catalogue, "wait", request_waits)
        assert [found.name for found in index.view(30).executions] == ["late"]
