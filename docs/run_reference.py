"""Writes the reference of campaign files and runs from their docstrings: ``run_reference.py FILE``."""

import ast
import inspect
import re
import sys
from itertools import pairwise
from pathlib import Path

import msgspec

from harness.campaigns.criteria.pass_criteria import Gate
from harness.campaigns.defining.campaign import Campaign
from harness.planning import run_options
from harness.planning.field_docs import field_docs
from harness.planning.flags import FLAGS
from harness.planning.spec import RunSpec

PAGE = """# Reference: campaigns and runs

This page lists everything that a [campaign](campaigns.md) can set. `make reference` generates it from the source.

## Keys of a campaign

A file needs only a `name`. Its keys must be unique. Numbers may be written as strings, except inside `options`.

| Key | Meaning |
|---|---|
{keys}

## Pass criteria

These keys go under `criteria`.

| Key | Meaning |
|---|---|
{criteria}

## Fields of a run

In a campaign, give a field one value under `defaults`, or a list of alternatives under `matrix`. The campaign itself
sets `name` and `seed`. In Python, fields are the arguments of `splitbrain.run`. `splitbrain test` has a flag for most
of them, and `--field NAME=VALUE` sets any. The same fields and seed give the same run everywhere.

| Field | Flag | Meaning |
|---|---|---|
{fields}

## Options

Options are settings that only some workloads, checkers or environments read. Write `options: {{agree_s: 30}}` in a
campaign, or `--option agree_s=30` on the command line. If no run would use an option, you get a warning. An unused
checker option or `image` is an error, because the test would not be the one that you asked for.

| Option | Meaning | Values | Applies |
|---|---|---|---|
{options}
"""


def _meaning(doc: str, default: object) -> str:
    """Return a docstring as Markdown. Add the default, unless it is empty or the docstring states it."""
    text = " ".join(doc.split()).replace("``", "`").replace("; repeatable", "")
    text = re.sub(r"docs/(([\w-]+)\.md)", r"[\2](\1)", text)
    if isinstance(default, str | int | float) and not re.search(r"default\b", text):
        text += f" Default: `{str(default).lower().removesuffix('.0')}`."
    return text


def _meanings(struct: type[msgspec.Struct]) -> dict[str, str]:
    defaults = {field.name: field.default for field in msgspec.structs.fields(struct)}
    return {name: _meaning(doc, defaults[name]) for name, doc in field_docs(struct).items()}


def _keys(struct: type[msgspec.Struct]) -> str:
    return "\n".join(f"| `{name}` | {meaning} |" for name, meaning in _meanings(struct).items())


def _fields() -> str:
    flags = {name: f"`{flag.name}`" for name, flag in FLAGS.items()}
    meanings = _meanings(RunSpec)
    return "\n".join(f"| `{name}` | {flags.get(name, '')} | {meanings[name]} |" for name in meanings)


def _options() -> str:
    rows = []
    for statements in pairwise(ast.parse(inspect.getsource(run_options)).body):
        match statements:
            case (
                ast.AnnAssign(ast.Name(constant)) | ast.Assign([ast.Name(constant)]),
                ast.Expr(ast.Constant(str(doc))),
            ) if isinstance(option := getattr(run_options, constant), run_options.Option):
                meaning = _meaning(doc, option.default)
                scope = option.scope.words or "to every run"
                rows.append(f"| `{option.name}` | {meaning} | {option.kind.words} | {scope} |")
    return "\n".join(sorted(rows))


def page() -> str:
    return PAGE.format(keys=_keys(Campaign), criteria=_keys(Gate), fields=_fields(), options=_options())


if __name__ == "__main__":
    Path(sys.argv[1]).write_text(page(), encoding="utf-8")
