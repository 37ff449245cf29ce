"""Explains faults, checkers and workloads from their declarations, in a terminal or for ``make reference``."""

from __future__ import annotations

import json
import re
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from textwrap import wrap
from typing import NamedTuple

from checkers import registry as checkers
from checkers.declarations import AnomalyType, Description
from checkers.txn.isolation import VARIANTS
from harness.cli import fault_support
from nemeses import registry as nemeses
from nemeses import targets
from nemeses.family import Parameter, Shape, single
from workloads import registry as workloads

WIDTH = 100
"""the width of an explanation in a terminal"""


class Table(NamedTuple):
    """Rows whose first cell is a name and whose second cell is its meaning."""

    header: tuple[str, ...]
    rows: Sequence[tuple[str, ...]]


Explanation = list[str | Table]
"""paragraphs and tables; empty ones are left out"""


def _names(names: Iterable[str]) -> str:
    return ", ".join(f"`{name}`" for name in names)


def fault(name: str) -> Explanation:
    """Explain a fault type, or one variant of it."""
    family, only = nemeses.parse(name)
    shapes = (only,) if only else family.shapes
    variants = [
        (f"`{s.name}`", s.doc, _names(_targets(s)), _names(p.name for p in s.parameters), _conditions(s))
        for s in shapes
    ]
    return [
        f"{family.doc[:1].upper()}{family.doc[1:].removesuffix('.')}. {family.details}" if family.doc else "",
        f"It takes effect if {family.evidence}." if family.evidence else "Its effect is not observable.",
        f"Environments: {_names(fault_support.environments(family, shapes))}.",
        Table(("Variant", "Effect", "Targets", "Parameters", "Conditions"), variants),
        Table(("Parameter", "Meaning", "Values"), _parameters(shapes)),
        *([] if family.liars else [_target_table(way for s in shapes for way in _targets(s))]),
    ]


def _parameters(shapes: Sequence[Shape]) -> list[tuple[str, ...]]:
    """List each parameter once. If its meaning or values depend on the variant, the rows name their variants."""
    users: dict[tuple[str, str, str], list[str]] = {}
    for shape in shapes:
        for parameter in shape.parameters:
            users.setdefault((parameter.name, parameter.doc, _range(parameter)), []).append(shape.name)
    uses = Counter(name for name, _, _ in users)
    return [
        (f"`{name}` of {_names(variants)}" if uses[name] > 1 else f"`{name}`", doc, values)
        for (name, doc, values), variants in users.items()
    ]


def _support_table() -> Table:
    """Tabulate the built-in faults by environment."""
    columns = fault_support.COLUMNS
    rows = [(row.title, *(column.cell(row) for column in columns)) for row in fault_support.rows()]
    return Table(("Fault", *(column.title for column in columns)), rows)


def _targets(shape: Shape) -> list[str]:
    """List the targets of a variant's random faults. A series without stated targets chooses its own nodes."""
    chooses = shape.series is not single and shape.targets == Shape("", "", 0).targets
    return [] if chooses or not shape.weight else [way for way, _ in shape.targets]


def _target_table(ways: Iterable[str]) -> Table:
    used = set(ways)
    return Table(
        ("Target", "Nodes"), [(f"`{way}`", nodes) for way, nodes in targets.NAMES.items() if way in used]
    )


def _range(parameter: Parameter) -> str:
    if parameter.is_path:
        return "a path"
    return (
        "names"
        if parameter.names
        else _names(parameter.choices) or f"{parameter.low:,} to {parameter.high:,}"
    )


def _conditions(shape: Shape) -> str:
    conditions = {
        "only in a schedule file": not shape.weight,
        "only by name or in hunts": shape.by_name,
        "only by name or if the system tolerates it": shape.if_tolerated,
        "needs a leader": shape.succession,
        f"needs {shape.nodes_min} nodes": shape.nodes_min > 1,
    }
    return "; ".join(text for text, holds in conditions.items() if holds)


def checker(name: str) -> Explanation:
    about = checkers.describe(name)
    options = [
        (f"`{o.name}`", o.meaning, o.type.what, "" if o.default is None else f"`{json.dumps(o.default)}`")
        for o in about.visible_options
    ]
    plain = _plain(about)
    suffixes = [
        s for s in VARIANTS[1:] if any(a.name.endswith(s) and a not in plain for a in about.anomalies)
    ]
    anomalies = [
        (f"`{a.name}`", a.meaning, str(a.severity), "" if a.guarantee == about.guarantee else a.guarantee)
        for a in plain
    ]
    return [
        about.summary,
        f"Guarantee: {about.guarantee}" if about.guarantee else "",
        Table(("Option", "Meaning", "Values", "Default"), options),
        Table(("Anomaly", "Meaning", "Severity", "Guarantee"), anomalies),
        f"A cycle's name may have a suffix: {_names(suffixes)}." if suffixes else "",
    ]


def _plain(about: Description) -> list[AnomalyType]:
    """List a checker's anomalies without the variants of cycles, such as ``G0-realtime``."""
    variants = {anomaly.name + suffix for anomaly in about.anomalies for suffix in VARIANTS[1:]}
    return [anomaly for anomaly in about.anomalies if anomaly.name not in variants]


def workload(name: str) -> Explanation:
    found = workloads.get(name)
    options = [(f"`{o.name}`", o.doc, f"{o.low:,} to {o.high:,}", o.described_default) for o in found.options]
    aliases = [alias for alias, meant in workloads.ALIASES.items() if meant == found.name]
    settings = _names(
        f"{key}={json.dumps(value, default=str)}" for key, value in found.checker_options.items()
    )
    return [
        found.doc + (f" Also called {_names(aliases)}." if aliases else ""),
        f"Requests: {_names(r for r in found.requests if r not in found.spare)}"
        + (f"; optionally {_names(found.spare)}." if found.spare else "."),
        found.protocol,
        f"Checkers: {_names(found.checkers)}" + (f", with {settings}." if settings else "."),
        Table(("Option", "Meaning", "Values", "Default"), options),
    ]


class Category(NamedTuple):
    """A kind of component: how one is explained, and the header and rows of the table of built-in ones."""

    explain: Callable[[str], Explanation]
    header: tuple[str, ...]
    built_in: Sequence[str]
    row: Callable[[str], tuple[str, ...]]


def _checker_row(name: str) -> tuple[str, ...]:
    about = checkers.describe(name)
    return (
        about.summary,
        "yes" if checkers.is_online(name) else "",
        ", ".join(a.name for a in _plain(about)) or "none",
    )


CATEGORIES = {
    "nemeses": Category(
        fault,
        ("Fault type", "Effect"),
        list(nemeses.BUILT_IN),
        lambda n: (nemeses.get(n).doc,),
    ),
    "checkers": Category(
        checker, ("Checker", "Question", "Online", "Anomalies"), sorted(checkers.BUILT_IN), _checker_row
    ),
    "workloads": Category(
        workload, ("Workload", "Purpose"), list(workloads.WORKLOADS), lambda n: (workloads.get(n).doc,)
    ),
}


def text(name: str, explanation: Explanation) -> Iterator[str]:
    """Yield the lines of an explanation for a terminal. A table becomes a list of indented definitions."""
    yield name
    for part in explanation:
        if isinstance(part, str) and part:
            yield from ("", *_wrapped(part, 0))
        elif isinstance(part, Table) and part.rows:
            yield from ("", f"{re.sub('y$', 'ie', part.header[0])}s:")
            for term, meaning, *cells in part.rows:
                facts = [
                    f"{key.lower()}: {cell}" for key, cell in zip(part.header[2:], cells, strict=True) if cell
                ]
                yield from _wrapped(term.replace("`", "") + (f": {meaning}" if meaning else ""), 2)
                yield from _wrapped(" | ".join(facts).replace("`", ""), 6)


def _wrapped(paragraph: str, indent: int) -> list[str]:
    plain = " ".join(paragraph.split())
    first, rest = " " * indent, " " * (6 if indent else 0)
    return wrap(plain, WIDTH, initial_indent=first, subsequent_indent=rest, break_on_hyphens=False)


def markdown(parts: Explanation) -> str:
    """Render paragraphs and tables as Markdown. Empty columns are left out."""
    blocks = [_markdown_table(part) if isinstance(part, Table) else _escaped(part) for part in parts]
    return "\n\n".join(filter(None, blocks))


def _markdown_table(table: Table) -> str:
    columns = [column for column in zip(table.header, *table.rows, strict=True) if any(column[1:])]
    lines = [
        f"| {' | '.join(_escaped(c).replace('|', '&#124;') for c in row)} |"
        for row in zip(*columns, strict=True)
    ]
    return "\n".join([lines[0], "|---" * len(columns) + "|", *lines[1:]]) if lines else ""


def _escaped(paragraph: str) -> str:
    return " ".join(paragraph.replace("``", "`").replace("<", "&lt;").split())


def page(what: str, *, full: bool) -> str:
    """Render the table of a category's built-in components. With ``full``, each also gets a section."""
    category = CATEGORIES[what]
    rows = [(f"[`{n}`](#{n})" if full else f"`{n}`", *category.row(n)) for n in category.built_in]
    parts: Explanation = [Table(category.header, rows)]
    if full and what == "nemeses":
        parts += [_support_table(), _target_table(targets.NAMES)]
    for name in category.built_in if full else ():
        own = [p for p in category.explain(name) if isinstance(p, str) or p.header[0] != "Target"]
        parts += [f"## {name}", *own]
    return markdown(parts)


def replaced(document: str, what: str, content: str) -> str:
    """Replace what stands between a Markdown document's two marker comments. Raises ValueError without them."""
    begin, end = f"<!-- the table of {what}", "<!-- the end of the table -->"
    found = re.search(f"{begin}[^\n]*?-->(.*?){end}", document, re.DOTALL)
    if found is None:
        raise ValueError(f"the page is missing the markers '{begin} -->' and {end!r}")
    return f"{document[: found.start(1)]}\n{content}\n{document[found.end(1) :]}"
