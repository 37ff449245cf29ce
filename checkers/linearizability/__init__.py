"""Linearizability: one order of all operations that respects real time and a sequential model (checkers/models).

| module | what |
|---|---|
| checker | the checker and its options |
| engine_choice | splits a history by key, tries the model's engines in order, and builds the result |
| objects | the operations that may have happened, key by key, in columns |
| engines | the interface of engines, and their table |
| zones | engine: registers whose observed values were each written once, in linear time |
| register_search | engine: registers that reuse values; a compiled search |
| general_search, states | engine: any model, by its step function; a compiled search |
| datatypes | engines: queues, stacks, sets, counters, locks and lists, without a search |
| effects | the values that a register's operations expect and write, as numbers |
| smallest, earliest | a minimal counterexample, and the shortest non-linearizable prefix |
| registers | which parts of a register's history can be checked alone |
| explain, register_reasons, tell | explanations |
| legal_order | an order of the operations that precede a violation, for reports |
| budget | limits of time and memory, also for compiled searches |

An *engine* is a checking algorithm. A *position* is an index into the history, and serves as a timestamp. An
operation is *crashed* if its outcome is unknown. A *configuration* is a search state: a model state and the set of
operations linearized so far.
"""

from __future__ import annotations

from checkers.linearizability.checker import Linearizability, check, model_named

__all__ = ["Linearizability", "check", "model_named"]
