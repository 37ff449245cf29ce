"""The README's examples print what it shows, and no example that passes there or in a tutorial prints a warning."""

from __future__ import annotations

import re
import shlex

import pytest

from tests import golden
from tests.command_line import Call
from tests.docs import pages

PAGE = "../README.md"
README = pages.DOCS / PAGE
SHOWN = re.compile(r"(?m)^ +\d+\. .*\n|^verdict: .*\n.*\n")
"""the part of a failure that the README shows: its events, its verdict and its headline"""


def test_the_opening_shows_a_failure_as_it_is_printed(call: Call, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("SPLITBRAIN_STEPS", raising=False)
    source = pages.text(PAGE)
    step = next(pages.STEP.finditer(source))
    called = call(*shlex.split(step[1], comments=True)[1:])
    assert called.code == 1, called
    printed = "".join(SHOWN.findall(called.out))
    assert re.findall(r"(?m)^ +(\d+)\. ", printed) == list("12345"), "choose another seed"
    if golden.is_updating():
        README.write_text(source[: step.start(2)] + printed + source[step.end(2) :], encoding="utf-8")
    else:
        golden.assert_same(README, step[2], printed)
    assert source[: step.end()].count("\n") < 20


@pytest.mark.nightly
def test_the_campaign_passes_without_a_warning(call: Call) -> None:
    assert "`splitbrain run protocols`" in pages.text(PAGE)
    called = call("run", "protocols", "--env", "sim", "--jobs", "1")
    assert called.code == 0, called
    assert pages.warnings(called.out + called.err) == []
    assert golden.screen_lines(called.out) <= 12


@pytest.mark.parametrize("page", [PAGE, *sorted(path.name for path in pages.DOCS.glob("tutorial*.md"))])
def test_no_page_for_beginners_shows_a_warning(page: str) -> None:
    """The tests of these pages compare what they show with the real output."""
    outputs = pages.OUTPUT.findall(pages.text(page))
    assert outputs
    assert pages.warnings("".join(outputs)) == []
