"""The first commands of the main guides work, and print what the pages show."""

from __future__ import annotations

import shutil
import subprocess
import sys

import pytest

from pytest_splitbrain import PACKAGES
from tests.docs import pages
from tests.sample_size import sized


@pytest.mark.nightly_except("store.md")
@pytest.mark.parametrize(
    "page",
    [
        "checkers.md",
        "failures.md",
        "hunting.md",
        "liveness.md",
        "promises.md",
        "reports.md",
        "store.md",
        "workloads.md",
    ],
)
def test_the_first_command(tmp_path, page, call):
    """The campaign of campaigns.md runs in tests/harness/campaigns/test_fault_table.py."""
    pages.write(page, tmp_path)
    assert pages.follow(page, tmp_path, sized(call, None)) > 0


@pytest.mark.parametrize(
    ("page", "source"),
    [
        ("drivers.md", "examples/shop/test_shop.py"),
        ("extending.md", "harness/cli/init_templates.py"),
    ],
)
def test_the_first_example_is_that_of_its_file(page, source):
    shown = pages.text(page).partition("```python\n")[2].partition("\n```")[0]
    _imports, definitions = shown.split("\n\n\n", 1)
    assert definitions in pages.text(f"../{source}")


@pytest.mark.nightly
def test_the_campaign_with_groups(tmp_path, call):
    pages.write("campaigns.md", tmp_path)
    assert call("run", "release.yaml", "--jobs", "1", "--no-shrink").code == 0


@pytest.mark.nightly
@pytest.mark.needs("git")
def test_the_gate(tmp_path, monkeypatch):
    for name in (*PACKAGES, "benchmarks/pull_requests", "benchmarks/protocols"):
        shutil.copytree(
            pages.DOCS.parent / name, tmp_path / name, ignore=shutil.ignore_patterns("__pycache__")
        )
    (tmp_path / ".gitignore").write_text("__pycache__\n")
    for words in ("init -q", "add .", "-c user.name=a -c user.email=a@example.org commit -qm base"):
        subprocess.run(["git", *words.split()], cwd=tmp_path, check=True)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / ".git" / "cache"))
    where = subprocess.check_output(
        [sys.executable, "-c", "import nodes; print(nodes.__file__)"], text=True, cwd="/"
    )
    assert where.startswith(str(tmp_path)), "the gate must test the copy"
    assert pages.follow("gate.md", tmp_path) == 6


@pytest.mark.needs("git")
def test_the_patch_of_the_gates_guide_applies():
    command = next(line for line in pages.commands("gate.md") if line.startswith("git apply "))
    subprocess.run([*command.split(), "--check"], cwd=pages.DOCS.parent, check=True)


@pytest.mark.parametrize(
    ("shown", "is_found"),
    [("7 runs:  5 valid ...; report: ...", True), ("7 runs: 5 unknown", False), ("valid ... runs", False)],
)
def test_output_is_compared_apart_from_numbers_and_omissions(shown, is_found):
    assert pages.is_printed(shown, "first\n1,200 runs: 9 valid, 0 invalid; report: store/x\n") == is_found
