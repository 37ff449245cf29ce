"""How the output that a page shows is compared with what its commands print."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.docs import pages

PAGE = """```sh
echo '... 1 done'
echo '1,200 runs on n1'
echo 'next: splitbrain replay 0a1b2c3'
```

```output
7 runs on n0
next: splitbrain replay fedcba9
```

## Later

```sh
true
```
"""


@pytest.fixture
def page(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(pages, "DOCS", tmp_path)
    monkeypatch.delenv("SPLITBRAIN_UPDATE_GOLDEN", raising=False)
    (tmp_path / "page.md").write_text(PAGE)
    return tmp_path / "page.md"


def test_numbers_ids_and_progress_may_differ(page: Path) -> None:
    assert pages.follow(page.name, page.parent, varying={}) == 4
    assert pages.follow(page.name, page.parent, varying={}, until="Later") == 3


@pytest.mark.parametrize(
    ("old", "new"),
    [("7 runs", "7 tests"), ("7 runs on n0\n", ""), ("7 runs", "more\n7 runs"), ("true", "echo unshown")],
)
def test_any_other_difference_fails_until_the_page_is_updated(
    page: Path, monkeypatch: pytest.MonkeyPatch, old: str, new: str
) -> None:
    page.write_text(PAGE.replace(old, new))
    with pytest.raises(AssertionError, match="SPLITBRAIN_UPDATE_GOLDEN"):
        pages.follow(page.name, page.parent, varying={})
    with monkeypatch.context() as patch:
        patch.setenv("SPLITBRAIN_UPDATE_GOLDEN", "1")
        pages.follow(page.name, page.parent, varying={})
    assert pages.follow(page.name, page.parent, varying={}) == 4


def test_an_update_writes_real_output_only_where_it_differs(
    page: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SPLITBRAIN_UPDATE_GOLDEN", "1")
    page.write_text(PAGE.replace("true", "echo 12 nodes"))
    pages.follow(page.name, page.parent, varying={})
    assert pages.OUTPUT.findall(page.read_text()) == [*pages.OUTPUT.findall(PAGE), "12 nodes\n"]


def test_a_test_names_what_else_varies(page: Path) -> None:
    page.write_text(PAGE.replace("7 runs", "7 tests"))
    assert pages.follow(page.name, page.parent, varying={"runs|tests": ""}) == 4
