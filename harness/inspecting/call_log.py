"""Records which of a protocol's functions and lines run in one step."""

from __future__ import annotations

import sys
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from pathlib import Path
from types import CodeType, FrameType
from typing import Any

from harness.sim.state_changes import SCALARS, text_of
from harness.storage.steps_file import Call, Step

CALLS_MAX = 120
REPEATS_MAX = 3
"""how many calls of one function are kept"""
VALUE_MAX = 70
_LIBRARIES = sys.stdlib_module_names | {"harness", "msgspec", "cryptography", "_frozen_importlib"}


@contextmanager
def logging_calls(step: Step) -> Iterator[None]:
    """Add the calls that the block makes to ``step``."""
    counts = Counter[CodeType]()
    running: list[Call] = []

    def on_call(frame: FrameType, _event: str, _value: object) -> Any:
        code = frame.f_code
        if code.co_name.startswith("<") or str(frame.f_globals.get("__name__")).split(".")[0] in _LIBRARIES:
            return None
        counts[code] += 1
        if counts[code] > REPEATS_MAX or len(step.calls) >= CALLS_MAX:
            step.calls_omitted += 1
            frame.f_trace = None  # a resumed generator still has the one from its last call
            return None
        running.append(Call(len(running), code.co_qualname, _short(code.co_filename), _arguments(frame), []))
        step.calls.append(running[-1])
        return on_event

    def on_event(frame: FrameType, event: str, value: object) -> Any:
        if not running:  # a generator is resumed later, under a debugger
            return None
        call = running[-1]
        if event == "line" and frame.f_lineno not in call.lines:
            call.lines.append(frame.f_lineno)
        elif event == "return":
            running.pop().lines.sort()
            if value is not None and isinstance(value, SCALARS):
                call.result = text_of(value, VALUE_MAX)
        return on_event

    previous = sys.gettrace()
    sys.settrace(on_call)
    try:
        yield
    finally:
        sys.settrace(previous)


@cache
def _short(file: str) -> str:
    return "/".join(Path(file).parts[-2:])


def _arguments(frame: FrameType) -> str:
    code = frame.f_code
    values = frame.f_locals
    return ", ".join(
        f"{name}={text_of(values[name], VALUE_MAX)}"
        for name in code.co_varnames[: code.co_argcount + code.co_kwonlyargcount]
        if isinstance(values.get(name, ...), SCALARS)
    )
