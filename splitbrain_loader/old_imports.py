"""Keeps the import paths of earlier releases working after modules have moved.

An old name yields the very module that the new name does, so classes compare equal and patches apply to both.
The project's own code uses only the new names. Packages call ``install``, since each may be imported alone.
"""

from __future__ import annotations

import sys
from collections.abc import Mapping
from importlib import import_module
from importlib.machinery import ModuleSpec
from importlib.util import find_spec
from types import CodeType, ModuleType

MOVED = {
    "checkers.byzantine.testimony": "checkers.byzantine.honest_checker",
    "checkers.collections.set_words": "checkers.collections.set_explanations",
    "checkers.following": "checkers.periodic",
    "checkers.formats._beginnings": "checkers.formats._detection",
    "checkers.formats._begun": "checkers.formats._missing_invocations",
    "checkers.formats.maelstrom": "checkers.formats.edn",
    "checkers.linearizability.tell": "checkers.linearizability.descriptions",
    "checkers.liveness.leadership": "checkers.replicas.leadership",
    "checkers.models.own": "checkers.models.user_file",
    "checkers.own": "checkers.user_file",
    "checkers.runs.bite": "checkers.runs.fault_effect",
    "checkers.runs.hidden": "checkers.runs.fault_effect",
    "checkers.testimony": "checkers.honest_trace",
    "checkers.text_files": "splitbrain_io.text_files",
    "checkers.txn.tell": "checkers.txn.descriptions",
    "checkers.words": "checkers.formatting",
    "nemeses.kill": "nemeses.types.kill",
    "nemeses.own": "nemeses.user_file",
    "nemeses.partition": "nemeses.types.partition",
    "nemeses.pause": "nemeses.types.pause",
    "nemeses.restart": "nemeses.types.restart",
    "nemeses.strict_yaml": "splitbrain_io.strict_yaml",
    "nodes.bft.testimony": "nodes.bft.vote_log",
    "nodes.gossip.youth": "nodes.gossip.initial_sync",
    "nodes.stepper": "harness.sim.stepper",
    "workloads.own": "workloads.user_file",
}
"""old module or package -> the one that has it now. The harness adds its own (harness/old_imports.py)"""

RENAMED = {
    "checkers.byzantine.honest_checker": {"Testimony": "HonestChecker"},
    "checkers.honest_trace": {"Testimony": "HonestTrace", "Witnesses": "ByzantineFilter"},
    "checkers.periodic": {"Following": "Periodic"},
    "checkers.runs.fault_effect": {"Bite": "FaultEffect"},
    "checkers.user_file": {"OwnCheck": "FunctionChecker"},
    "nodes.bft.vote_log": {"Testimony": "VoteLog"},
    "nodes.gossip.initial_sync": {"Youth": "InitialSync"},
    "workloads.user_file": {"OwnClient": "UserClient"},
}
"""module -> the classes that were renamed when it moved. An import by the old path adds the old names"""


def new_name(name: str) -> str | None:
    """Return the current name of a module that moved, alone or with its package; None for any other name."""
    package, _, module = name.rpartition(".")
    if name not in MOVED and package in MOVED:
        return f"{MOVED[package]}.{module}"
    return MOVED.get(name)


class _Redirect:
    """An import finder and loader for the old names."""

    def find_spec(self, name: str, _path: object = None, _target: object = None) -> ModuleSpec | None:
        new = new_name(name)
        package = sys.modules.get(name.partition(".")[0])
        # A user's project may have a package of the same name. Ours have imported ``old_imports``.
        found = find_spec(new) if new is not None and hasattr(package, "old_imports") else None
        if found is None:
            return None
        return ModuleSpec(name, self, origin=found.origin, loader_state=found)  # type: ignore[arg-type]

    def create_module(self, _spec: ModuleSpec) -> None:
        return None

    def exec_module(self, module: ModuleType) -> None:
        assert module.__spec__ is not None
        moved = sys.modules[module.__name__] = import_module(module.__spec__.loader_state.name)
        for old, new in RENAMED.get(moved.__name__, {}).items():
            setattr(moved, old, getattr(moved, new))

    def get_code(self, name: str) -> CodeType:
        """Support ``python -m OLD_NAME``."""
        spec = self.find_spec(name)
        assert spec is not None
        code: CodeType = spec.loader_state.loader.get_code(spec.loader_state.name)
        return code


def install(moved: Mapping[str, str] = MOVED, renamed: Mapping[str, dict[str, str]] = RENAMED) -> None:
    """Register old names. The finder comes first, or a moved package's modules would be loaded a second time."""
    MOVED.update(moved)
    RENAMED.update(renamed)
    if not any(isinstance(finder, _Redirect) for finder in sys.meta_path):
        sys.meta_path.insert(0, _Redirect())
