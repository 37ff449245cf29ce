"""What holds for the manual as a whole: its tables match the code, and it has no lab notes."""

from __future__ import annotations

import re
from collections.abc import Iterable

from harness.running.clients.caller import DEFINITE
from nodes import kernel
from tests.docs import pages

ROOT = pages.DOCS.parent
MANUAL = [ROOT / "README.md", *sorted(pages.DOCS.glob("*.md"))]

COMMIT = re.compile(
    r"(?<!run )(?<!replay )(?<!shrink )(?<!failure )(?<!reproduced: )"
    r"(?<![\w/.-])(?=[0-9]*[a-f])(?=[a-f]*[0-9])[0-9a-f]{7,8}\b"
)
HARDWARE = re.compile(r"load average|EPYC|x86-64 cores")
GENERATED = {f"{name}-reference.md" for name in ("checker", "fault", "run", "system", "workload")}
"""the pages that ``make reference`` writes"""


def words_in(names: Iterable[str]) -> int:
    return sum(len(pages.text(name).split()) for name in names)


def test_the_error_codes_are_those_of_the_nodes():
    rows = dict(re.findall(r"^\| (\d+) \| [^|]+ \| (\w+) \|", pages.text("errors.md"), re.MULTILINE))
    assert {int(code) for code, effect in rows.items() if effect == "No"} == DEFINITE
    assert {int(code) for code, effect in rows.items() if effect != "No"} == {kernel.TIMEOUT, kernel.CRASH}


def test_each_version_begins_with_a_summary_and_its_upgrade_steps():
    _, *versions = re.split(r"^## .*\n\n", pages.text("../CHANGELOG.md"), flags=re.MULTILINE)
    for version in versions:
        summary, _, sections = version.partition("### ")
        assert 0 < len(summary.split()) < 100
        assert not sections or sections.startswith("Before you upgrade")


def test_the_changelog_is_short():
    assert len(pages.text("../CHANGELOG.md").split()) <= 2_500


def test_the_readme_is_short():
    assert len(pages.text("../README.md").splitlines()) < 100


def test_the_readme_and_the_guide_are_short():
    """The guide is the first row of the README's table of pages. Move what few users need to another page."""
    [row] = re.findall(r"(?m)^\| Guide \|.*", pages.text("../README.md"))
    guide = re.findall(r"\(docs/([\w-]+\.md)\)", row)
    assert 0 < len(guide) <= 8
    assert words_in(["../README.md", *guide]) <= 12_000


def test_the_whole_manual_is_short():
    """Leave things out, or move a maintainer's rules beside their code."""
    assert words_in(page.name for page in pages.DOCS.glob("*.md") if page.name not in GENERATED) <= 55_000


def test_the_hand_written_reference_pages_are_short():
    names = ("api", "commands", "errors", "formats", "measurements", "stability")
    assert words_in(f"{name}.md" for name in names) < 7_000


def test_each_earlier_version_names_its_commit():
    _, _, *earlier = re.split(r"^## .*\n\n", pages.text("../CHANGELOG.md"), flags=re.MULTILINE)
    assert all(re.match(r"Commit `[0-9a-f]{7,}`", version) for version in earlier)


def test_no_page_names_a_commit():
    texts = {page: page.read_text(encoding="utf-8") for page in MANUAL}
    assert [f"{page}: {commit}" for page, text in texts.items() for commit in COMMIT.findall(text)] == []


def test_only_the_page_of_measurements_names_hardware():
    found = [page.name for page in MANUAL if HARDWARE.search(page.read_text(encoding="utf-8"))]
    assert found == ["measurements.md"]
