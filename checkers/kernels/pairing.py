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

    - ``process``: for each op a number up to ``high``, or a number below NEMESIS for a process with a name.
    - ``current``: an entry for each process. ``packed``: an entry for each operation. Both are working memory. In
      large histories 32 bits for each are faster than 64, because accesses are scattered.
    - ``shift``: all numbers of functions are below 2 ** ``shift``.
    - ``begin``, ``end``, ``outcome``: filled for each operation, in the order of invocation. Without a completion
      ``end`` is -1, and ``outcome`` is INFO.
    - ``problem``: filled with three numbers. The first op that does not fit ends the pairing: the first number says
      what is wrong with it (FINE if all fit), and the second one is its position. The third number counts completions
      whose key is written differently from the invocation's.

    An ``info`` of a process without an open operation is only a log entry, as in Jepsen, and completes nothing.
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
        outcome[number] = held & INFO  # without a completion ``held`` is -1, which gives INFO
        end[number] = held >> KIND
    return count
