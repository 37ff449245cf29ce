"""A Sphinx extension that makes a site of Markdown files which are written to be read in the repository.

The navigation is the README's table of pages: a row is a section, and its links are the pages, in order.
"""

from __future__ import annotations

import builtins
import re
import shutil
from pathlib import Path
from typing import Any

from docutils import nodes
from sphinx import addnodes
from sphinx.application import Sphinx
from sphinx.errors import ExtensionError

HEADING = "## Documentation"
ROW = re.compile(r"^\| *([^|]+?) *\|(.+)$", re.MULTILINE)
LINK = re.compile(r"\[([^]]+)\]\(([^)#:]+)\.md\)")
PAGE_IN_DOCSTRING = re.compile(r"(?<![\w/`])(docs/[\w-]+)\.md\b")
ONLY_ON_THE_SITE = ["docs/site/reports", "docs/site/api", "Index <genindex>"]


def navigation(readme: str) -> dict[str, list[str]]:
    """Return the entries of each section, as a toctree takes them."""
    sections = {}
    for caption, cells in ROW.findall(readme.partition(HEADING)[2]):
        if links := LINK.findall(cells.replace("`", "")):
            sections[caption] = [f"{title[0].upper()}{title[1:]} <{page}>" for title, page in links]
    if not sections:
        raise ExtensionError(f"README.md: expected a table of pages under {HEADING!r}")
    return sections


def add_navigation(app: Sphinx, name: str, source: list[str]) -> None:
    if name != app.config.root_doc:
        return
    for caption, entries in (navigation(source[0]) | {"Explore": ONLY_ON_THE_SITE}).items():
        source[0] += "\n".join(
            ["", "```{toctree}", ":hidden:", f":caption: {caption}", "", *entries, "```\n"]
        )


def hide_maintainers_pages(app: Sphinx, _tree: nodes.document) -> None:
    """Require only the pages in docs/ to be in the navigation, and keep those beside the code out of searches."""
    name = app.env.docname
    if not name.startswith("docs/"):
        app.env.metadata[name]["orphan"] = ""
    if name.endswith("/README"):
        app.env.metadata[name]["no-search"] = ""


def resolve_directories(app: Sphinx, tree: nodes.document) -> None:
    """Link a directory to its README. Without one, keep only the text, because the site lists no files."""
    here = app.env.doc2path(app.env.docname).parent
    for link in list(tree.findall(addnodes.pending_xref)):
        directory = Path(here, link["reftarget"]).resolve()
        if link["reftype"] != "myst" or link.get("refdomain") or not directory.is_dir():
            continue
        readme = app.env.path2doc(directory / "README.md")
        if readme in app.env.found_docs:
            link.attributes.update(refdomain="doc", reftarget=readme, reftargetid=None)
        else:
            link.replace_self(link.children)


def unlink_builtins(_app: Sphinx, tree: nodes.document) -> None:
    """Keep an annotation such as ``type`` from linking to some class's attribute of that name."""
    for link in list(tree.findall(addnodes.pending_xref)):
        if link.get("refdomain") == "py" and hasattr(builtins, link["reftarget"]):
            link.replace_self(nodes.Text(link["reftarget"]))


def elide_defaults(*event: Any) -> tuple[str, str | None] | None:
    """Write ``...`` for a default such as ``<factory>``, with which Sphinx cannot parse and format a signature."""
    *_, signature, returns = event
    return (re.sub(r"<(?:[^<>]|<\w+>)+>", "...", signature), returns) if signature else None


def adapt_docstring(*event: Any) -> None:
    """Link the pages that a docstring names, and drop the text that Python gives the fields of a named tuple."""
    *_, lines = event
    lines[:] = [
        PAGE_IN_DOCSTRING.sub(r":doc:`/\1`", line)
        for line in lines
        if not line.startswith("Alias for field number")
    ]


def write_front_page(app: Sphinx, error: Exception | None) -> None:
    if error is None:
        shutil.copyfile(app.outdir / f"{app.config.root_doc}.html", app.outdir / "index.html")


def setup(app: Sphinx) -> dict[str, bool]:
    app.connect("source-read", add_navigation)
    app.connect("doctree-read", hide_maintainers_pages)
    app.connect("doctree-read", resolve_directories)
    app.connect("doctree-read", unlink_builtins)
    app.connect("autodoc-process-signature", elide_defaults)
    app.connect("autodoc-process-docstring", adapt_docstring)
    app.connect("build-finished", write_front_page)
    return {"parallel_read_safe": True}
