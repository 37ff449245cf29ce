"""The pytest plugin: the marker ``splitbrain``, and options for the seed and the effort (docs/pytest.md).

pytest loads it in every project of an environment, so it imports nothing of Splitbrain unless the project uses it.
"""

from __future__ import annotations

import os
import re
import shlex
import shutil
import sys
from collections.abc import Callable, Collection, Generator
from contextlib import suppress
from importlib import import_module
from pathlib import Path
from typing import Any
lazy from hashlib import sha256

import pytest

SEEDS = 10
SEEDS_MAX = 100_000
"""pytest needs some kilobytes for each test before the first one runs"""
PACKAGES = (
    "checkers",
    "fleet",
    "harness",
    "nemeses",
    "nodes",
    "splitbrain",
    "splitbrain_io",
    "splitbrain_loader",
    "workloads",
)
"""the other packages of the distribution; a test keeps this list complete"""


class RunningTest:
    """What ``splitbrain.run`` and ``splitbrain.hunt`` learn of the running test, and tell about it."""

    def __init__(self, seed: int, effort: float) -> None:
        self.seed, self.effort = seed, effort
        self.used = False
        self.has_passed = self.has_failed = False
        """Both can be true, because each subtest has a report of its own."""
        self.directories: list[Path] = []
        self.own: list[Path] = []
        """those that no fixture has made; they are deleted if the test passes"""
        self.hunts: list[list[str]] = []
        """for each hunt that found no failure, the lines that count its verdicts and say what it tolerated"""
        self.link_last_run: Callable[[], None] | None = None
        self.link_last_failure: Callable[[], None] | None = None
        """These make ``latest`` name the test's last run, and its last one that was not valid."""
        self.arguments: list[str] = []
        """the arguments with which pytest repeats the test. The first one begins with an absolute path"""


current: RunningTest | None = None
_FIRST = pytest.StashKey[int]()
_FAILED = pytest.StashKey[Collection[str]]()
_TEST = pytest.StashKey[RunningTest]()


def pytest_addoption(parser: pytest.Parser, pluginmanager: pytest.PytestPluginManager) -> None:
    group = parser.getgroup("splitbrain")
    group.addoption(
        "--splitbrain-seed", default="1", metavar="N", help="the first seed, or 'random' (default: 1)"
    )
    group.addoption(
        "--splitbrain-effort",
        type=float,
        default=1.0,
        metavar="X",
        help="multiply the number of seeds and the length of hunts by X (default: 1)",
    )
    # pytest rewrites the assertions of all packages of a plugin's distribution. That would slow down their import,
    # make runs differ from those of the command line, and reach users' modules of the same names.
    getattr(pluginmanager.rewrite_hook, "_must_rewrite", set()).difference_update(PACKAGES)


@pytest.hookimpl(tryfirst=True)
def pytest_load_initial_conftests(early_config: pytest.Config) -> None:
    """Keep the directory that ``splitbrain init`` writes from hiding the package.

    With ``--import-mode=importlib``, pytest makes a module of each directory whose name is not imported yet.
    """
    directory = early_config.rootpath / "splitbrain"
    if directory.is_dir() and not (directory / "__init__.py").exists():
        import_module("splitbrain")


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line(
        "markers", f"splitbrain(seeds={SEEDS}): run the test this many times, each time with a different seed"
    )
    given = getattr(config, "workerinput", {}).get("splitbrain_seed", config.getoption("splitbrain_seed"))
    if not re.fullmatch(r"random|[0-9]{1,18}", given):
        raise pytest.UsageError(f"--splitbrain-seed: expected an integer >= 0 or 'random', got {given!r}")
    if not 0 < (effort := config.getoption("splitbrain_effort")) <= 1e6:
        raise pytest.UsageError(f"--splitbrain-effort: expected a number above 0, got {effort:g}")
    config.stash[_FIRST] = int.from_bytes(os.urandom(4)) if given == "random" else int(given)


def _repeated(config: pytest.Config) -> Collection[str]:
    """Return the failed tests that ``--lf`` or ``--ff`` repeats."""
    if _FAILED not in config.stash:
        repeats = config.getoption("lf", default=False) or config.getoption("failedfirst", default=False)
        config.stash[_FAILED] = config.cache.get("cache/lastfailed", {}) if repeats else ()
    return config.stash[_FAILED]


@pytest.hookimpl(optionalhook=True)
def pytest_configure_node(node: Any) -> None:
    """Give all workers of xdist the same seed."""
    node.workerinput["splitbrain_seed"] = str(node.config.stash[_FIRST])


def pytest_ignore_collect(collection_path: Path) -> bool | None:
    """Skip the regression tests in stored runs. pytest still collects a path that the command line names."""
    marks = ("shrunk/test_shrunk.py", "results.json")
    return all(os.path.isfile(collection_path / mark) for mark in marks) or None  # noqa: PTH113 (never raises)


@pytest.hookimpl(tryfirst=True, optionalhook=True)
def pytest_collect_directory(path: Path) -> None:
    """Free the names that a directory of tests defines, if a conftest.py has already used the API."""
    names = sys.modules.get("splitbrain_loader.names")
    if names is not None and "splitbrain" in sys.modules and not (path / "__init__.py").exists():
        names.make_way(path)


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    marker, config = metafunc.definition.get_closest_marker("splitbrain"), metafunc.config
    if marker is None:
        return
    given = [*marker.args, *marker.kwargs.values()] or [SEEDS]
    count, first, effort = given[0], config.stash[_FIRST], config.getoption("splitbrain_effort")
    is_count = len(given) == 1 and not marker.kwargs.keys() - {"seeds"} and type(count) is int
    if not is_count or not 1 <= count <= SEEDS_MAX / effort:
        most = f"N <= {SEEDS_MAX}" if effort == 1 else f"N * {effort:g} (--splitbrain-effort) <= {SEEDS_MAX}"
        expected = f"expected splitbrain(seeds=N) with N >= 1 and {most}"
        pytest.fail(f"{metafunc.definition.nodeid}: {expected}", pytrace=False)
    seeds = set(range(first, first + max(1, round(count * effort))))
    failed = re.compile(re.escape(metafunc.definition.nodeid) + r"\[(?:.*-)?seed(\d+)[]-]")
    seeds |= {int(found[1]) for test in _repeated(config) if (found := failed.match(test))}
    if "seed" not in metafunc.fixturenames:
        metafunc.fixturenames.append("seed")
    metafunc.parametrize("seed", sorted(seeds), ids="seed{}".format)


def pytest_itemcollected(item: pytest.Item) -> None:
    """Mark a test with seeds as parametrized, or Hypothesis rejects a method that runs on several instances."""
    if (seed := _seed_of(item)) is not None:
        item.add_marker(pytest.mark.parametrize("seed", [seed]))


def _seed_of(item: pytest.Item) -> int | None:
    params = getattr(getattr(item, "callspec", None), "params", {})
    return params.get("seed") if item.get_closest_marker("splitbrain") else None


def _cache_key(item: pytest.Item) -> str:
    """Return where the seed and effort of a failed test are kept. One key for each, as workers write at once."""
    return f"splitbrain/{sha256(os.fsencode(item.nodeid)).hexdigest()}"


def _running(item: pytest.Item) -> RunningTest:
    config = item.config
    if (seed := _seed_of(item)) is not None:
        return RunningTest(seed, 1)  # the effort has multiplied its seeds, so it must not multiply its hunts
    given = config.stash[_FIRST], config.getoption("splitbrain_effort")
    repeated = item.nodeid in _repeated(config)
    return RunningTest(*(config.cache.get(_cache_key(item), given) if repeated else given))


def _arguments(item: pytest.Item, test: RunningTest, file: str) -> list[str]:
    """Return the arguments with which pytest repeats a test, given a path of its file."""
    effort = [] if test.effort == 1 else [f"--splitbrain-effort={test.effort:g}"]
    return [file + "".join(item.nodeid.partition("::")[1:]), f"--splitbrain-seed={test.seed}", *effort]


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_protocol(item: pytest.Item) -> Generator[None, Any]:
    global current  # noqa: PLW0603
    outer, current = current, _running(item)
    current.arguments = _arguments(item, current, str(item.path))
    item.stash[_TEST] = current
    yield
    current = outer


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item: pytest.Item, call: pytest.CallInfo[None]) -> Generator[None, Any]:
    outcome = yield
    test = item.stash.get(_TEST, None)
    if test is None or not (test.used or _seed_of(item) is not None):
        return
    report = outcome.get_result()
    report.splitbrain_hunts, test.hunts = test.hunts, []  # xdist passes a report's attributes on
    if call.when == "setup":
        test.directories.clear()  # other tests may share a fixture's runs
    if call.when == "call":
        test.has_passed = report.passed  # the test's own report follows those of its subtests
        test.has_failed |= report.failed
        test.own = [*test.directories]
    if call.when == "teardown" and test.has_passed and not test.has_failed and not report.failed:
        for directory in test.own:
            shutil.rmtree(directory, ignore_errors=True)
    if report.failed:
        _follow_up(item, test, report)


def _follow_up(item: pytest.Item, test: RunningTest, report: pytest.TestReport) -> None:
    """Make a failed test's run ``latest``, remember its seed for ``--lf``, and say how to repeat it."""
    if link := test.link_last_failure or test.link_last_run:
        with suppress(OSError):  # the test may have removed its store
            link()
    if _seed_of(item) is None and hasattr(item.config, "cache"):
        item.config.cache.set(_cache_key(item), [test.seed, test.effort])
    file = os.path.relpath(item.path, item.config.invocation_params.dir)
    again = f"again: {shlex.join(['pytest', *_arguments(item, test, file)])}"
    if add_section := getattr(report.longrepr, "addsection", None):
        add_section("splitbrain", again)
    else:
        report.sections.append(("splitbrain", again))


def pytest_terminal_summary(terminalreporter: Any) -> None:
    """Say how much each hunt checked, as a passing test prints nothing."""
    hunts = [
        (report.nodeid, lines)
        for reports in terminalreporter.stats.values()
        for report in reports
        for lines in getattr(report, "splitbrain_hunts", ())
    ]
    if hunts:
        terminalreporter.section("splitbrain hunts")
    for test, (first, *rest) in sorted(hunts):
        terminalreporter.line(f"{test}: {first}")
        for line in rest:
            terminalreporter.line(f"  {line.strip()}")
