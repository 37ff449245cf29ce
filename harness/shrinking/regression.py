"""Generates a regression test from a minimized failing run."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import msgspec

from harness.planning.spec import RunSpec

FILE = "test_shrunk.py"

_TEMPLATE = '''"""Regression test for {sign} in {what}. It fails until the bug is fixed."""

import splitbrain

RUN = {run}


def test_{name}() -> None:
{loop}    assert "{sign}" not in splitbrain.run(**RUN).signs
'''


def regression(spec: RunSpec, sign: str, repeats: int = 1) -> str:
    """Return the source of a pytest module that runs ``spec`` and asserts that the anomaly ``sign`` does not occur.

    The test runs it ``repeats`` times, because a real cluster may not fail every time.
    """
    defaults = msgspec.to_builtins(RunSpec())
    given = {name: value for name, value in msgspec.to_builtins(spec).items() if value != defaults[name]}
    given.pop("name", None)
    given["seed"] = spec.seed  # even the default, which pytest's options can change
    what = f"{spec.system} with {spec.bug}" if spec.bug else spec.bin or spec.system
    called = spec.bug or Path(spec.bin or spec.system).stem
    name = "".join(c if c.isalnum() else "_" for c in f"{called}_{sign.partition(':')[2]}")
    return _TEMPLATE.format(
        what=what.replace("\\", "/").replace('"', "'"),
        sign=sign,
        run=_format_dict(given),
        name=name.lower(),
        loop=f"    for _ in range({repeats}):\n    " if repeats > 1 else "",
    )


def _format_dict(given: dict[str, Any]) -> str:
    """Write a dict as source text, with one line for each field and for each element of a list."""
    lines = ["{"]
    for name, value in given.items():
        if isinstance(value, list) and value and isinstance(value[0], dict):
            lines += [f"    {name!r}: [", *(f"        {element!r}," for element in value), "    ],"]
        else:
            lines.append(f"    {name!r}: {value!r},")
    return "\n".join([*lines, "}"])
