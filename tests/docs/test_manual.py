"""What holds for the manual as a whole: its tables match the code, and it has no lab notes."""

from __future__ import annotations

import re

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


def test_the_hand_written_reference_pages_are_short():
    """Leave things out, or move a maintainer's rules beside their code. Tutorials and guides have no limit."""
    names = ("api", "commands", "errors", "formats", "measurements", "stability")
    assert sum(len(pages.text(f"{name}.md").split()) for name in names) < 7_000


def test_each_earlier_version_names_its_commit():
    _, _, *earlier = re.split(r"^## .*\n\n", pages.text("../CHANGELOG.md"), flags=re.MULTILINE)
    assert all(re.match(r"Commit `[0-9a-f]{7,}`", version) for version in earlier)


def test_no_page_names_a_commit():
    texts = {page: page.read_text(encoding="utf-8") for page in MANUAL}
    assert [f"{page}: {commit}" for page, text in texts.items() for commit in COMMIT.findall(text)] == []


def test_only_the_page_of_measurements_names_hardware():
    found = [page.name for page in MANUAL if HARDWARE.search(page.read_text(encoding="utf-8"))]
    assert found == ["measurements.md"]
