"""The inner loops of the checkers, over arrays of numbers or over ops.

They are plain Python files, compiled ahead of time if there is a compiler. A kernel `name.py` has a `name.pxd` beside
it with the C types of its functions and variables (Cython's augmenting files). The `.py` does not depend on Cython,
so it also runs uncompiled, with the same results, only slower.

- Arguments are flat, typed arrays, which callers wrap in ``view``. Results go into arrays that the caller allocated.
- Hashes and masks of 64 bits are reduced by ``& MASK``: C does so by itself, Python does not.
- No operand of ``//`` and ``%`` is negative, and no index is below 0, because C and Python differ there.

| module | what |
|---|---|
| dense | assigning integer ids to distinct values |
| micro, lists, registers | transactions: their micro-operations, and the versions that these read and wrote |
| visibility | the writes that a transaction must have seen, and those that its reads missed |
| graph, cycles | transactions: edges by source, components, the shortest cycles |
| execution | replaying and rearranging an order of register transactions |
| ordering | an incremental topological order |
| memberships | the first and last reads that had an element |
| paired | pairing invocations with completions while a run goes on |
| pairing, grouping | building operations from a complete history, and grouping them by key |
| effects | the values that a register's operations expect, and those that they write |
| packing | Python objects to columns |
| text, json_ops, edn_ops | JSON and EDN to columns |
| slots, configurations, memo | shared parts of the searches |
| pending, steps, moves, register_search_loop | the linearizability search for registers; each builds on the last |
| parts | parts of a register's history that can be checked alone |
| zones | a linear-time check for registers with unique writes |
| pieces, growth, witness | linearizability of string puts, appends and reads, with minimal counterexamples |
| deadlines, lifo, smallest | locks and counters, stacks, and priority queues, without a search |
| general_search_loop | the linearizability search for arbitrary models |

Terms used throughout:

- *Position*: an index into the history, used as a timestamp. ``begin`` and ``end`` hold the positions of invocations
  and completions.
- *Crashed*: having an unknown outcome. Such an operation may take effect at any later time, or never.
- ``kind`` and ``word``: the type tag and the 64-bit payload of an encoded value. The payload of a list or map is an
  offset into the ``pool`` arrays, which store its length and then its items (checkers/columns.py).
- *Configuration*: a search state, made of a model state and the set of pending operations already linearized.
"""

from __future__ import annotations

import os
from importlib.machinery import EXTENSION_SUFFIXES
from typing import Any

SHARED = "shared"
"""a compiled module without a source file: Cython's code for memoryviews, shared by all kernels"""


def _compiled() -> bool:
    """Return whether every module of this package has a compiled extension."""
    here = frozenset(os.listdir(os.path.dirname(__file__)))  # noqa: PTH120, PTH208 (pathlib costs the start-up)
    kernels = [name.removesuffix(".pxd") for name in here if name.endswith(".pxd")]
    return all(any(name + suffix in here for suffix in EXTENSION_SUFFIXES) for name in (SHARED, *kernels))


COMPILED: bool = _compiled()
"""whether the kernels are machine code; if not, the checkers give the same results, much more slowly"""


def view(array: Any) -> Any:
    """Prepare a numpy array as an argument for this package's functions.

    Uncompiled code gets a memoryview, which yields Python integers; numpy's would wrap around at 64 bits.
    """
    return array if COMPILED else memoryview(array)
