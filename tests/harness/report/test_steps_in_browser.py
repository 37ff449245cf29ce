"""Stepping through a failure in a real browser."""

from __future__ import annotations

import shutil

import pytest

from harness.inspecting.inspection import STEPS_VARIABLE, record_blame
from harness.report import run_report
from harness.storage.steps_file import Blame, read_steps, write_steps
from tests.harness.report import stepped
from tests.harness.report.chromium import OVERFLOWING, quiet

SELECTED = '#sequence [aria-selected="true"]'
SCREENS = [
    (1366, False),
    pytest.param(390, True, marks=pytest.mark.nightly),
    pytest.param(1366, True, marks=pytest.mark.nightly),
    pytest.param(390, False, marks=pytest.mark.nightly),
]

pytestmark = pytest.mark.needs("chromium")


@pytest.fixture(scope="module")
def bft(tmp_path_factory):
    return stepped.reported(stepped.FORK, tmp_path_factory.mktemp("bft"), steps=40)


def visit(page, report, fragment="steps", width=1366, *, dark=False):
    page.visit("about:blank")
    page.visit(f"{report.as_uri()}#{fragment}", width, 768, dark=dark)


def texts(page, selector):
    return page.eval(f"[...document.querySelectorAll('{selector}')].map((one) => one.textContent)")


def boxes(page, selector):
    return page.eval(
        f"[...document.querySelectorAll('{selector}')].map((e) => e.getBoundingClientRect().toJSON())"
    )


def selected(page):
    """Return the number of the selected step, after checking that it is in view and that nothing is clipped."""
    frame, row = boxes(page, f"#sequence, {SELECTED}")
    assert frame["top"] <= row["top"] < frame["bottom"]
    assert page.eval(OVERFLOWING.replace("main *", "#steps *")) == []
    return int(*texts(page, f"{SELECTED} .gutter"))


@pytest.mark.nightly
@pytest.mark.parametrize(("width", "dark"), SCREENS)
def test_mouse_and_keys_step_through_a_failure(page, raft, width, dark):
    steps = read_steps(raft.parent).steps
    visit(page, raft, width=width, dark=dark)
    numbers = list(map(int, texts(page, ".step .gutter")))
    assert selected(page) == numbers[-1] == steps[-1].number
    assert texts(page, f"{SELECTED} .flag") == ["lost: partition"] * 2
    page.key("ArrowUp")
    assert selected(page) == numbers[-2]
    page.click("#step-next")
    assert selected(page) == numbers[-1]

    won = next(step for step in steps if step.changed.get("role") == "'leader'")
    page.click(f"#step-{steps.index(won)}")
    assert selected(page) == won.number
    assert "'candidate'" in texts(page, "#states del")
    assert "'leader'" in texts(page, "#states ins")
    assert texts(page, "#step .command")[0].endswith(f"--break n0:{won.number}")
    page.key("s")
    assert selected(page) == won.received[0].sent
    assert "'leader'" not in texts(page, "#states")[0]

    page.click(".fold button")
    assert selected(page) not in numbers
    page.key("f")
    assert selected(page) == numbers[-1]
    quiet(page)


@pytest.mark.parametrize(("width", "dark"), SCREENS)
@pytest.mark.nightly
def test_conflicting_messages_stand_side_by_side(page, bft, width, dark):
    visit(page, bft, width=width, dark=dark)
    page.click("#sequence .conflict")
    assert selected(page)
    left, right, *_ = boxes(page, f"{SELECTED} .versions > div")
    assert left["top"] == right["top"]
    assert left["right"] <= right["left"]
    assert len({text for text in texts(page, f"{SELECTED} .versions code") if "value=" in text}) > 1
    assert {conflict.src for conflict in read_steps(bft.parent).conflicts} <= {"n1", "n2"}
    quiet(page)


def test_an_address_selects_a_folded_step_whose_text_stays_text(page, raft, tmp_path):
    directory = shutil.copytree(raft.parent, tmp_path / "run")
    steps = read_steps(directory)
    step = next(step for step in steps.steps if step.is_periodic and step.received)
    markup = "</script><img src=x>"
    step.received[0].type = step.changed[markup] = markup
    write_steps(directory, steps)
    visit(page, run_report(directory), f"step={step.node}:{step.number}")
    assert selected(page) == step.number
    assert all(markup in text for text in texts(page, ".stepper > div"))
    page.click("#states .value[title]")
    assert selected(page) < step.number
    page.type("#step-find", "<img")
    assert set(map(int, texts(page, ".step .gutter"))) == {selected(page), step.number}
    quiet(page)


def test_the_page_opens_at_the_step_that_a_gate_blames(page, raft, tmp_path, monkeypatch):
    run = shutil.copytree(raft.parent, tmp_path / "run")
    early = next(step for step in read_steps(run).steps if step.received and not step.marks)
    source = "   12  if a <b>c:"
    monkeypatch.setenv(STEPS_VARIABLE, "20")
    assert not record_blame(run, Blame("nobody", early.number, "cause", [], source))
    assert record_blame(run, Blame(early.node, early.number, "cause", [], source))
    visit(page, run_report(run))
    assert selected(page) == early.number
    assert texts(page, f"{SELECTED} .wrong") == ["cause"]
    assert texts(page, "#step pre") == [source]
