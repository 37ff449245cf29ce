"""docs/your-protocol.md: a protocol of one's own, simulated and as processes."""

from __future__ import annotations

import tomllib
from pathlib import Path

import pytest

from tests.docs import pages


def test_the_page_word_for_word(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    pages.write("your-protocol.md", tmp_path)
    install(tmp_path)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    assert pages.follow("your-protocol.md", tmp_path) == 3


def install(folder: Path) -> None:
    """Make the folder's project importable, as ``pip install -e`` does, without a package index."""
    project = tomllib.loads((folder / "pyproject.toml").read_text())["project"]
    place = folder / f"{project['name']}-{project['version']}.dist-info"
    place.mkdir()
    (place / "METADATA").write_text(
        f"Metadata-Version: 2.1\nName: {project['name']}\nVersion: {project['version']}\n"
    )
    lines = []
    for group, points in project["entry-points"].items():
        lines += [f"[{group}]", *(f"{point} = {where}" for point, where in points.items())]
    (place / "entry_points.txt").write_text("\n".join([*lines, ""]))
