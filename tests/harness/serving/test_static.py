"""The store's pages in an artifact."""

import re

import pytest

from harness.storage.marker import foreign_entry
from tests.harness.serving import nights
from tests.text import mentions

SECRET = "Zq8Xv2LmN4pR7tYw"


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("SPLITBRAIN_STORE", raising=False)


def test_an_artifact_has_pages_whose_links_work_and_which_have_no_secret(call, tmp_path, monkeypatch):
    monkeypatch.setenv("API_TOKEN", SECRET)
    nights.make(tmp_path, f"Rejected {SECRET}")
    accepted = tmp_path / "splitbrain-known/4444444.yaml"
    accepted.write_text(accepted.read_text().replace("T-1", SECRET))
    assert call("export", "--artifact", "out").code == 0
    store = (tmp_path / "out").rename(tmp_path / "moved") / "store"
    pages = [*store.glob("*.html"), *store.glob("known/*.html")]
    assert len(pages) == 3 + 5
    for page in pages:
        text = page.read_text()
        assert SECRET not in text
        assert str(tmp_path) not in text
        links = re.findall(r'<a [^>]*href="([^"#]+)"', text)
        assert links
        assert [link for link in links if not (page.parent / link).is_file()] == []
    assert mentions((store / "index.html").read_text(), "REDACTED(API_TOKEN)", "1 regression", "1 accepted")
    assert foreign_entry(store) is None


def test_a_damaged_record_does_not_cost_the_artifact(call, tmp_path):
    nights.make(tmp_path)
    (tmp_path / "splitbrain-known/4444444.yaml").write_text("format: 7")
    assert call("export", "--artifact", "out").code == 0
    assert mentions((tmp_path / "out/store/index.html").read_text(), "cannot be read", "4444444.yaml")
