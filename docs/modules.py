"""Prints the table of a package's modules: the first paragraph of each docstring. Nothing is imported.

python docs/modules.py DIRECTORY...
"""

from __future__ import annotations

import ast
import sys
from pathlib import Path


def summary(file: Path) -> str:
    docstring = ast.get_docstring(ast.parse(file.read_bytes())) or ""
    return " ".join(docstring.partition("\n\n")[0].split())


def table(package: Path) -> str:
    """Describe a package, then its subpackages, then its modules."""
    files = {f"{file.parent.name}/": file for file in sorted(package.glob("*/__init__.py"))}
    files |= {file.stem: file for file in sorted(package.glob("*.py")) if file.stem != "__init__"}
    width = max(map(len, files), default=0)
    rows = "".join(f"  {name:{width}}  {summary(file)}\n" for name, file in files.items())
    return f"{package}: {summary(package / '__init__.py')}\n{rows}"


if __name__ == "__main__":
    for directory in map(Path, sys.argv[1:]):
        if not (directory / "__init__.py").is_file():
            sys.exit(f"{directory}: expected the directory of a package, such as harness/hunting")
        sys.stdout.write(table(directory))
