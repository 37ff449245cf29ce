"""Detects that a node's state machine (its *core*) does not return from a call, and says where it is.

The detector samples the stack. It counts only the time within one call of a core, so a slow run or a hang in the
harness is never blamed on a node. The time in which the process waits for a CPU does not count.
"""

from __future__ import annotations

import ast
import linecache
import sys
import traceback
from collections.abc import Callable, Sequence
from contextlib import suppress
from itertools import takewhile
from types import FrameType
from typing import Any

from harness import alarms
from harness.running.recording.resource_use import unstarved_time_s
from nodes.description import System
from nodes.panics import FRAMES_MAX, protocol_frames

HANG_S = 10.0
"""A call hangs if it has computed or slept for this long. Most take microseconds."""
AGAIN_S = 0.4
"""This suffices at a line where a node has already hung, so that shrinking can repeat the hang many times."""

_hung_at: set[tuple[object, int]] = set()
"""the functions and lines at which nodes have hung in this process"""


class HangError(Exception):
    """Ends a call that hangs. Its node dies, as of any exception, and the run goes on to its end without nodes."""


class SwallowedHangError(BaseException):
    """Ends the whole simulation at once, if the protocol has caught the HangError and still hangs."""


class HangDetector:
    """Follows one run. ``node_of`` returns the node that is running an object as its core, if any.

    ``on_hang`` gets the first node that hangs, and its traceback.
    """

    def __init__(
        self, node_of: Callable[[object], str | None], on_hang: Callable[[str, list[dict[str, Any]]], None]
    ) -> None:
        self._node_of = node_of
        self._on_hang = on_hang
        self._has_hung = False
        self._lasting: list[FrameType] = []
        """the frames that every sample of the present call has had, outermost first"""
        self._stuck_s = 0.0
        self._sampled_s = 0.0

    def look(self, interrupted: FrameType | None) -> None:
        """Take a sample of the stack. Raises HangError or SwallowedHangError."""
        stack = [frame for frame, _ in traceback.walk_stack(interrupted)][::-1] if interrupted else []
        node, call = self._call_of_core(stack)
        if not call or _is_debugged(stack):
            self._lasting = []
            return
        now_s = unstarved_time_s()
        # A process that was stopped, as by Ctrl-Z, misses samples. That time does not count either.
        elapsed_s = min(now_s - self._sampled_s, 2 * alarms.LOOK_S)
        self._sampled_s = now_s
        lasting = list(takewhile(self._lasting.__contains__, call))
        self._lasting = lasting or call
        self._stuck_s = self._stuck_s + elapsed_s if lasting else 0.0
        if lasting and self._has_hung:
            raise SwallowedHangError
        if self._stuck_s >= HANG_S or (_hung_at and self._stuck_s >= AGAIN_S):
            self._report(node)

    def _call_of_core(self, stack: list[FrameType]) -> tuple[str, list[FrameType]]:
        """Return the node whose core is being called or built, and the frames of that call, if there is one."""
        for depth, frame in enumerate(stack):
            code = frame.f_code
            if code is System.core.__code__:
                return frame.f_locals["node_id"], stack[depth:]
            instance = frame.f_locals.get(code.co_varnames[0]) if code.co_argcount else None
            if instance is not None and not _is_harness(frame) and (node := self._node_of(instance)):
                return node, stack[depth:]
        return "", []

    def _report(self, node: str) -> None:
        *callers, stuck = self._lasting
        if _is_harness(stuck):
            return
        line = _loop_around(stuck)
        place = (stuck.f_code, line)
        if self._stuck_s >= HANG_S or place in _hung_at:
            _hung_at.add(place)
            frames = protocol_frames([*((frame, frame.f_lineno) for frame in callers), (stuck, line)])
            self._has_hung = True
            self._on_hang(node, frames[-FRAMES_MAX:])
            raise HangError


def _package(frame: FrameType) -> str:
    return str(frame.f_globals.get("__name__")).partition(".")[0]


def _is_harness(frame: FrameType) -> bool:
    return _package(frame) == "harness"


def _is_debugged(stack: Sequence[FrameType]) -> bool:
    """Return whether the call may be waiting at a breakpoint."""
    has_debugger = sys.monitoring.get_tool(sys.monitoring.DEBUGGER_ID) is not None
    return has_debugger or any(_package(frame) in ("bdb", "pdb") for frame in stack)


def _loop_around(frame: FrameType) -> int:
    """Return the line of the outermost ``while``, or else ``for``, that a frame is in; or else its own line.

    Unlike the line at which a loop happened to be interrupted, this is the same in every replay.
    """
    code, line = frame.f_code, frame.f_lineno
    with suppress(SyntaxError):  # The file may have been edited since it was loaded.
        statements = list(ast.walk(ast.parse("".join(linecache.getlines(code.co_filename)))))
        for kind in (ast.While, ast.For):
            loops = (statement for statement in statements if isinstance(statement, kind))
            for loop in loops:
                if code.co_firstlineno <= loop.lineno <= line <= (loop.end_lineno or 0):
                    return loop.lineno
    return line
