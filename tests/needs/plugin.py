"""The pytest plugin behind ``needs``: skips what cannot run, and hides what was not declared.

Test modules are imported with nothing optional in sight. A fixture that tests share sees only what all of them
declare, so it makes no difference which of them runs first.
"""

from __future__ import annotations

import os
import tempfile
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.needs.catalog import NEEDS, expand
from tests.needs.machine import Machine

MACHINE = pytest.StashKey[Machine]()
COLLECTED = pytest.StashKey[list[pytest.Item]]()
"""all tests, including those that ``-m`` or ``-k`` deselect"""
SHARED = pytest.StashKey[dict[tuple[object, int], frozenset[str]]]()
"""(fixture with a scope wider than one test, index of its parameter) -> the needs that it sees"""


def declared(node: pytest.Item | pytest.Collector) -> frozenset[str]:
    try:
        return expand(name for mark in node.iter_markers("needs") for name in mark.args)
    except KeyError as e:
        raise pytest.UsageError(
            f"{node.nodeid}: unknown need {e}; expected one of {', '.join(sorted(NEEDS))}"
        ) from None


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line(
        "markers", "needs(*names): optional programs and privileges, from tests/needs/catalog.py"
    )
    config.addinivalue_line("markers", "docker: added to the tests whose needs include the container engine")


def pytest_sessionstart(session: pytest.Session) -> None:
    config = session.config
    if config.pluginmanager.has_plugin(
        "dsession"
    ):  # xdist's controller: its workers need the real environment
        return
    stack = ExitStack()
    config.add_cleanup(stack.close)
    directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="needs-")))
    directory.chmod(0o755)  # tests may start programs as another user
    config.stash[MACHINE] = machine = Machine(directory)
    stack.enter_context(machine.restricted(frozenset()))


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    config.stash[COLLECTED] = list(items)
    config.stash[SHARED] = shared = {}
    for item in items:
        needs = declared(item)
        if "docker" in needs:
            item.add_marker("docker")
        indices = item.callspec.indices if hasattr(item, "callspec") else {}
        for name, fixtures in item._fixtureinfo.name2fixturedefs.items():
            for fixture in fixtures:
                if fixture.scope != "function":
                    key = fixture, indices.get(name, 0)
                    shared[key] = shared.get(key, needs) & needs


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item):
    with item.config.stash[MACHINE].restricted(declared(item)):
        return (yield)


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    for name in sorted(declared(item)):
        if why := item.config.stash[MACHINE].missing(name):
            raise pytest.skip.Exception(f"needs {name}: {why}", _use_item_location=True)


def _seen_by(fixture: pytest.FixtureDef, index: int, config: pytest.Config) -> frozenset[str]:
    return config.stash[SHARED].get((fixture, index), frozenset())


@pytest.hookimpl(wrapper=True)
def pytest_fixture_setup(fixturedef: pytest.FixtureDef, request: pytest.FixtureRequest):
    if fixturedef.scope == "function":
        return (yield)
    machine = request.config.stash[MACHINE]
    needs = _seen_by(fixturedef, request.param_index, request.config)
    # Finalizers run in reverse order, so these two enclose the fixture's own teardown.
    teardown = ExitStack()
    request.addfinalizer(teardown.close)
    try:
        with machine.restricted(needs):
            return (yield)
    finally:
        request.addfinalizer(lambda: teardown.enter_context(machine.restricted(needs)))


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Item):
    """Fail a test that got undeclared needs through ``getfixturevalue``, which collection cannot see."""
    result = yield
    for name, fixture in item._request._fixture_defs.items():
        if name in item._fixtureinfo.name2fixturedefs:
            continue
        if lacking := _seen_by(fixture, 0, item.config) - declared(item):
            pytest.fail(
                f"the fixture {name} needs {', '.join(sorted(lacking))}, which this test does not declare"
            )
    return result


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item):
    """With ``SPLITBRAIN_NO_SKIPS=1``, as in continuous integration, only tests marked ``external`` may be skipped."""
    report: pytest.TestReport = yield
    strict = os.environ.get("SPLITBRAIN_NO_SKIPS") == "1" and not item.get_closest_marker("external")
    if strict and report.skipped and not hasattr(report, "wasxfail"):
        reason = report.longrepr[2] if isinstance(report.longrepr, tuple) else report.longrepr
        report.outcome = "failed"
        report.longrepr = f"{item.nodeid}: nothing may be skipped here: {reason}"
    return report
