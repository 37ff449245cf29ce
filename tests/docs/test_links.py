"""Relative links in the Markdown files resolve, as do the pages and sections that other files mention."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from pytest_splitbrain import PACKAGES

ROOT = Path(__file__).parents[2]
DIRECTORIES = (
    *PACKAGES,
    "pytest_splitbrain",
    "benchmarks",
    "compose",
    "docs",
    "examples",
    "tests",
    ".ci",
    ".github",
)
TEXT_SUFFIXES = {"", ".md", ".py", ".sh", ".toml", ".yaml", ".yml", ".html", ".j2"}

FENCED = re.compile(r"^```.*?^```$", re.MULTILINE | re.DOTALL)
HEADING = re.compile(r"^#{1,6} (.+)$", re.MULTILINE)
LINK = re.compile(r"\]\(([^\s)#:]*)(?:#([^\s)]+))?\)")
MENTION = re.compile(r'(?<![\w/])((?:docs|compose)/[\w-]+\.md)(?:#([\w-]+)|, "([^"\n]+)"[).,])?')
"""a path from the root, optionally with an anchor or the title of a section in quotes"""


def slug(heading: str) -> str:
    """Return the anchor that GitHub gives to a heading."""
    return re.sub(r"[^\w\- ]", "", heading.strip().lower()).replace(" ", "-")


def anchors(page: Path) -> set[str]:
    slugs = [slug(heading) for heading in HEADING.findall(FENCED.sub("", page.read_text(encoding="utf-8")))]
    return {*slugs, *(f"{name}-{n}" for name in slugs for n in range(1, slugs.count(name)))}


def references(path: Path, root: Path) -> Iterator[tuple[Path, str]]:
    """Yield each target that a file refers to, with its anchor or an empty string."""
    text = path.read_text(encoding="utf-8", errors="replace")
    for target, anchor, title in MENTION.findall(text):
        yield root / target, anchor or slug(title)
    if path.suffix == ".md":
        for target, anchor in LINK.findall(FENCED.sub("", text)):
            yield path.parent / target if target else path, anchor


def broken(path: Path, root: Path) -> list[str]:
    return [
        f"{path.relative_to(root)}: {target.name}{'#' if anchor else ''}{anchor}"
        for target, anchor in references(path, root)
        if not target.exists() or (anchor and target.suffix == ".md" and anchor not in anchors(target))
    ]


def test_every_reference_resolves() -> None:
    paths = [*ROOT.glob("[!.]*"), *(path for name in DIRECTORIES for path in (ROOT / name).rglob("*"))]
    files = {path for path in paths if path.suffix in TEXT_SUFFIXES and path.is_file()} - {Path(__file__)}
    assert {ROOT / "README.md", ROOT / "Makefile", ROOT / "checkers" / "record.py"} <= files
    assert [problem for path in sorted(files) for problem in broken(path, ROOT)] == []


@pytest.mark.parametrize(
    ("name", "good", "bad"),
    [
        ("docs/other.md", "[a](page.md)", "[a](gone.md)"),
        ("docs/other.md", "[a](page.md#the-runyaml-file)", "[a](page.md#comment)"),
        ("docs/other.md", "# Top\n[a](#top)", "# Top\n[a](#bottom)"),
        ("docs/other.md", "![a](https://example.org/gone.png)", "![a](gone.png)"),
        ("module.py", "# See docs/page.md.", "# See docs/gone.md."),
        ("module.py", '# (docs/page.md, "Limits")', '# (docs/page.md, "Gone")'),
    ],
)
def test_a_broken_reference_is_found(tmp_path: Path, name: str, good: str, bad: str) -> None:
    (tmp_path / "docs").mkdir()
    (tmp_path / "docs" / "page.md").write_text("# The `run.yaml` file\n```\n# comment\n```\n## Limits\n")
    for text, problems in ((good, 0), (bad, 1)):
        (tmp_path / name).write_text(text)
        assert len(broken(tmp_path / name, tmp_path)) == problems
