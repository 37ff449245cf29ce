"""Sphinx's settings for the manual's site. The source directory is the repository's root; see ``make docs``."""

import sys
from importlib import metadata
from pathlib import Path

from pytest_splitbrain import PACKAGES

sys.path.append(str(Path(__file__).parent))

project = "Splitbrain"
release = metadata.version("splitbrain")
extensions = ["myst_parser", "sphinx.ext.autodoc", "repository_pages"]

root_doc = "README"
include_patterns = ["*.md", "docs/**"]
include_patterns += [f"{name}/**README.md" for name in (*PACKAGES, "benchmarks", "compose", "examples")]
exclude_patterns = [".*", "build", "**/build", "store", "tests", "**/__pycache__"]

myst_heading_anchors = 6
smartquotes = False  # they would turn the two hyphens of a flag into a dash
highlight_language = "none"
suppress_warnings = ["misc.highlighting_failure"]  # blocks of `output`, and excerpts, stay plain

default_role = "literal"
autodoc_default_options = {"members": True, "undoc-members": True}
autodoc_member_order = "bysource"
autodoc_preserve_defaults = True
python_maximum_signature_line_length = 90
toc_object_entries_show_parents = "hide"

html_theme = "furo"
html_title = f"{project} {release}"
html_static_path = ["static"]
html_css_files = ["site.css"]
html_js_files = ["site.js"]
html_search_scorer = str(Path(__file__).with_name("scorer.js"))
html_copy_source = False
html_show_copyright = False
