"""Measures which lines and branches of a protocol its runs execute, with coverage.py."""

from __future__ import annotations

import ast
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

from coverage import Coverage

from harness.campaigns.results.hunt_coverage import CodeCoverage, Unreached
from harness.hunting.search_space.space import SearchSpace
from harness.planning.renames import functions

Arcs = dict[str, set[tuple[int, int]]]
"""file, relative to the root of its package -> the (from, to) pairs of lines that were executed"""

SHARED = "nodes"
"""the package of the hosts and the log, which belongs to no protocol"""


def sources(space: SearchSpace) -> dict[str, Path]:
    """Return the files, by relative name, of the packages that define the protocol's core and its base classes."""
    if Coverage.current() is not None:  # a second measurement would suspend the first, such as pytest's --cov
        return {}
    spec, system = space.base, space.system.as_protocol
    core = system.core(spec.member_names()[0], spec.member_names(), (), None, spec.options.get("config", {}))
    # A module that holds only invariants is no part of the protocol.
    checks = {make.__module__ for make in system.step_invariants} - {k.__module__ for k in type(core).__mro__}
    found = {}
    for kind in type(core).__mro__:
        module = sys.modules.get(kind.__module__)
        file, package = getattr(module, "__file__", None), getattr(module, "__package__", None) or ""
        if file is None or package == SHARED or kind.__module__.partition(".")[0] in sys.stdlib_module_names:
            continue
        path = Path(file).resolve()
        for sibling in sorted(path.parent.glob("*.py")) if package else [path]:
            if f"{package}.{sibling.stem}" not in checks:
                found[Path(*package.split("."), sibling.name).as_posix()] = sibling
    return found


@contextmanager
def measuring(files: Mapping[str, Path], arcs: Arcs) -> Iterator[None]:
    """Add what the block executes in ``files`` to ``arcs``."""
    meter = _meter(files)
    meter.start()
    try:
        yield
    finally:
        meter.stop()
    data = meter.get_data()
    for name, path in files.items():
        if executed := data.arcs(str(path)):
            arcs.setdefault(name, set()).update(executed)


def _meter(files: Mapping[str, Path]) -> Coverage:
    meter = Coverage(data_file=None, branch=True, config_file=False, include=[str(p) for p in files.values()])
    meter.set_option("run:disable_warnings", ["no-data-collected", "no-sysmon", "trace-changed"])
    return meter


def analysed(files: Mapping[str, Path], arcs: Arcs, runs: int) -> CodeCoverage:
    """Find the statements and branches that are missing from ``arcs``.

    Only function bodies count, because modules were imported before the measurement. A file in which nothing ran is
    left out: it is a neighbour of the protocol, such as its client or its planted bugs.
    """
    meter, found = _meter(files), CodeCoverage(runs=runs)
    used = {name: files[name] for name in sorted(arcs) if name in files}
    meter.get_data().add_arcs({str(path): arcs[name] for name, path in used.items()})
    for name, path in used.items():
        _, statements, _, missing, _ = meter.analysis2(str(path))
        exits, absent = meter.branch_stats(str(path)), frozenset(missing)
        for function, node in functions(ast.parse(path.read_bytes())):
            body = range(node.body[0].lineno, (node.end_lineno or node.lineno) + 1)
            lines = [line for line in statements if line in body]
            unreached = [line for line in lines if line in absent]
            forks = {line: exits[line] for line in lines if line in exits}
            one_way = [line for line, (ways, taken) in forks.items() if taken < ways and line not in absent]
            found.statements += len(lines)
            found.statements_reached += len(lines) - len(unreached)
            found.branches += sum(ways for ways, _ in forks.values())
            found.branches_reached += sum(taken for _, taken in forks.values())
            if unreached or one_way:
                found.unreached.append(Unreached(name, function, unreached, one_way))
    return found
