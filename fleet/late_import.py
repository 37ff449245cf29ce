"""Imports the modules that only some clients need, when they need them."""

from __future__ import annotations

import sys
from importlib import import_module
from types import ModuleType


def late_import(name: str) -> ModuleType:
    """Import a module of this package, even if the name ``fleet`` now means a package of the user's project.

    That can happen only in a program that came through ``splitbrain.fleet``, which has imported the loader.
    """
    loader = sys.modules.get("splitbrain_loader.names")
    return import_module(name) if loader is None else loader.own_module(name)
