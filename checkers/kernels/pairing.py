"""Pairing invocations with completions: each process has at most one open operation."""

from __future__ import annotations

from collections.abc import MutableSequence, Sequence

INVOKE = 0
INFO = 3
NIL = 0
NEMESIS = -1

FINE = 0
STILL_OPEN = 1
NOTHING_OPEN = 2
OTHER_FUNCTION = 3

KIND = 2
"""how many bits an outcome takes; in INFO all of them are set"""


def pair(
    process: Sequence[int],
    high: int,
    kind: Sequence[int],
    f: Sequence[int],
    key_kind: Sequence[int],
    key_word: Sequence[int],
    shift: int,
    current: MutableSequence[int],
    packed: MutableSequence[int],
    begin: MutableSequence[int],
    end: MutableSequence[int],
    outcome: MutableSequence[int],
    problem: MutableSequence[int],
) -> int:
    """Match invocations with completions, and return the number of operations.

    - ``process``: each op's process id, at most ``high``. Named processes have negative ids below NEMESIS.
    - ``shift``: the number of bits needed for a function id in ``f``.
    - ``current`` (per process), ``packed`` (per operation): scratch arrays. Access is random, so 32-bit entries are
      faster than 64-bit ones on large histories.
    - ``begin``, ``end``, ``outcome``: outputs, in invocation order. An operation that never completed has the ``end``
      -1 and the ``outcome`` INFO.
    - ``problem``: receives [error code or FINE, position of the error, number of completions whose encoded key
      differs from the invocation's]. Pairing stops at the first error.

    As in Jepsen, an ``info`` op without a pending invocation is only a log entry.
    """
    count = 0
    mask = (1 << shift) - 1
    problem[0] = FINE
    problem[1] = -1
    problem[2] = 0
    for who in range(len(current)):
        current[who] = -1
    for at in range(len(process)):
        who = process[at]
        if who < 0:
            if who == NEMESIS:
                continue
            who = high - who
        what = kind[at]
        held = current[who]
        if what == INVOKE:
            if held >= 0:
                problem[0] = STILL_OPEN
                problem[1] = at
                return count
            current[who] = (count << shift) | f[at]
            begin[count] = at
            packed[count] = -1
            count += 1
        elif held >= 0:
            number = held >> shift
            if held & mask != f[at]:
                problem[0] = OTHER_FUNCTION
                problem[1] = at
                return count
            if key_kind[at] != NIL:
                first = begin[number]
                if key_kind[at] != key_kind[first] or key_word[at] != key_word[first]:
                    problem[2] += 1
            packed[number] = (at << KIND) | what
            current[who] = -1
        elif what != INFO:
            problem[0] = NOTHING_OPEN
            problem[1] = at
            return count
    for number in range(count):
        held = packed[number]
        # ``held`` is -1 (all bits set) for an operation that never completed, so its outcome becomes INFO
        outcome[number] = held & INFO
        end[number] = held >> KIND
    return count
