"""Which nodes sent the responses of a run, where that need not be the node that the client asked."""

from __future__ import annotations

import re
from contextlib import suppress
from pathlib import Path

import msgspec

from checkers.history import Op
from harness.storage.run_reader import Run
lazy from harness.planning.system_under_test import SystemUnderTest

REDIRECTING = frozenset({"redis"})
"""built-in systems whose clients ask one node where to send a request"""
_FIELD = re.compile(rb'"responders": ?\[')


class _Line(msgspec.Struct, gc=False):
    index: int
    responders: tuple[str, ...] | None = None


class Responders(msgspec.Struct, frozen=True):
    """The field ``responders`` of a history, which its columns lack, by the indexes of the completions.

    If ``is_indirect``, the node that a client asked says nothing about who responded. A completion without the
    field, as in every history of a release before 0.10, then has no known responder.
    """

    recorded: dict[int, tuple[str, ...]] = {}
    is_indirect: bool = False

    def completed(self, completion: Op) -> Op:
        """Return a completion with its responders."""
        nodes = self.recorded.get(completion.index, () if self.is_indirect else None)
        return completion if nodes is None else msgspec.structs.replace(completion, responders=nodes)


def responders_of(run: Run, system: SystemUnderTest) -> Responders:
    is_indirect = system.answers(len(run.nodes())) > 1 or run.spec.get("system") in REDIRECTING
    return Responders(_recorded(run.folder / "history.jsonl"), is_indirect)


def _recorded(history_file: Path) -> dict[int, tuple[str, ...]]:
    """Read the lines that name responders, up to the first damaged one."""
    found = {}
    decode = msgspec.json.Decoder(_Line).decode
    with suppress(OSError, msgspec.MsgspecError), history_file.open("rb") as file:
        while chunk := file.read(1 << 20) + file.readline():
            for field in _FIELD.finditer(chunk):
                start, stop = chunk.rfind(b"\n", 0, field.start()) + 1, chunk.find(b"\n", field.end())
                line = decode(chunk[start : None if stop < 0 else stop])
                if line.responders is not None:  # or else a value has such a field
                    found[line.index] = line.responders
    return found
