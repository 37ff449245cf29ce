"""Reads the docstrings of a class's fields, which Python keeps only in the source."""

from __future__ import annotations

import ast
from inspect import cleandoc, getmodule, getsource
from itertools import pairwise


def field_docs(struct: type) -> dict[str, str]:
    """Return the docstring of each field that has one. The class must be at the top level of its module."""
    module = getmodule(struct)
    assert module is not None
    classes = (one for one in ast.parse(getsource(module)).body if isinstance(one, ast.ClassDef))
    (body,) = (one.body for one in classes if one.name == struct.__name__)
    docs = {}
    for pair in pairwise(body):
        match pair:
            case ast.AnnAssign(ast.Name(field)), ast.Expr(ast.Constant(str(docstring))):
                docs[field] = cleandoc(docstring)
    return docs
