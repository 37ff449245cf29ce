"""Linearizability: one order of all operations that respects real time and a sequential model (checkers/models).

An *engine* is a checking algorithm. A *position* is an index into the history, and serves as a timestamp. An
operation is *crashed* if its outcome is unknown. A *configuration* is a search state: a model state and the set of
operations linearized so far.
"""

from __future__ import annotations

from checkers.linearizability.checker import Linearizability, check, model_named

__all__ = ["Linearizability", "check", "model_named"]
