"""The tables of modules are generated from the modules' docstrings."""

import runpy
from pathlib import Path


def test_a_table_has_every_module_and_subpackage(tmp_path):
    table = runpy.run_path(str(Path(__file__).parents[2] / "docs/modules.py"))["table"]
    (tmp_path / "inner").mkdir()
    (tmp_path / "__init__.py").write_text('"""Outer."""')
    (tmp_path / "inner/__init__.py").write_text('"""Inner."""')
    (tmp_path / "new.py").write_text('"""Two\nlines.\n\nDetails."""\nraise SystemExit')
    rows = [line.split(maxsplit=1) for line in table(tmp_path).splitlines()]
    assert rows == [[f"{tmp_path}:", "Outer."], ["inner/", "Inner."], ["new", "Two lines."]]
