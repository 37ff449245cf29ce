"""Render templates into self-contained HTML pages, with the CSS and JavaScript inlined."""

from __future__ import annotations

import base64
from contextlib import suppress
from functools import cache
from hashlib import sha256
from pathlib import Path
from typing import Any

lazy from jinja2 import Environment, FileSystemBytecodeCache, PackageLoader, StrictUndefined
lazy from markupsafe import Markup

from harness.diagnosis.prose import code_spans
from harness.storage.store import when, write_atomic


@cache
def _text(name: str) -> str:
    """Return a script or a style sheet without its indentation and its lines of comment."""
    lines = map(
        str.lstrip, (Path(__file__).parent / "static" / name).read_text("utf-8").splitlines(keepends=True)
    )
    return "".join(line for line in lines if not line.startswith("// "))


def render(template: str, scripts: tuple[str, ...], sheets: tuple[str, ...] = (), /, **values: Any) -> str:
    """Render ``template`` with page.css, further style ``sheets`` and ``scripts`` inlined.

    Its CSP forbids other scripts and all connections.
    """
    script = "\n".join(["(() => {", '"use strict";', *(_text(name) for name in scripts), "})();"])
    digest = base64.b64encode(sha256(script.encode()).digest()).decode()
    # Only the bundled CSS and JavaScript are exempt from HTML escaping.
    return (
        _environment()
        .get_template(template)
        .render(
            style=Markup("".join(map(_text, ("page.css", *sheets)))),  # noqa: S704
            script=Markup(script),  # noqa: S704
            script_hash=digest,
            **values,
        )
    )


@cache
def _environment() -> Environment:
    compiled = None  # compiling the templates takes longer than writing a report
    with suppress(OSError, RuntimeError):  # there is no private temporary directory
        compiled = FileSystemBytecodeCache(pattern="splitbrain-%s")
    environment = Environment(
        bytecode_cache=compiled,
        loader=PackageLoader("harness.report", "templates"),
        autoescape=True,
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
    )
    environment.filters["with_code"] = _with_code
    environment.filters["when"] = when
    return environment


def _with_code(text: str) -> str:
    """Escape a text, and mark its names in backticks as code."""
    parts = (
        Markup("<code>{}</code>").format(part) if is_code else part for part, is_code in code_spans(text)
    )
    return Markup("").join(parts)


def write(path: Path, page: str) -> Path:
    """Write ``page`` atomically and return ``path``."""
    write_atomic(path, page)
    return path
