"""The inner loops of the checkers, over arrays of numbers or over ops.

They are plain Python files, compiled ahead of time if there is a compiler. A kernel `name.py` has a `name.pxd` beside
it with the C types of its functions and variables (Cython's augmenting files). The `.py` does not depend on Cython,
so it also runs uncompiled, with the same results, only slower.

- Arguments are flat, typed arrays, which callers wrap in ``view``. Results go into arrays that the caller allocated.
- Hashes and masks of 64 bits are reduced by ``& MASK``: C does so by itself, Python does not.
- No operand of ``//`` and ``%`` is negative, and no index is below 0, because C and Python differ there.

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
