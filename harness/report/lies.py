"""The report section on Byzantine Tendermint members: their conflicting messages, and who received each."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import groupby

import msgspec

from checkers.byzantine.evidence import Guilty
from checkers.byzantine.statement import KINDS, Kind
from checkers.result import Result
from harness.diagnosis import prose

ROWS_MAX = 120
"""The maximum number of rows in the table of votes for one block height."""
_VERBS = dict(zip(KINDS, ("proposes", "prevotes", "precommits"), strict=True))
_EXPLANATIONS = {
    "equivocation": "The node signed two conflicting messages in the same round.",
    "amnesia": "The node precommitted one value and later voted for another, although no quorum had supported "
    "the new value in the meantime.",
}
_AMNESIA_LABELS = {"precommit": "locks on a value", "prevote": "ignores its lock"}
"""Labels for the votes that prove amnesia: the precommit that locks a value, and the prevote that ignores it."""


class _Statement(msgspec.Struct):
    """A signed proposal or vote, as reported by the ``accountability`` checker."""

    by: str
    kind: Kind
    round: int
    value: str | None
    valid_round: int
    heard_by: list[str]
    proves: str | None


class _Conversation(msgspec.Struct):
    height: int
    decided: dict[str, str]
    statements: list[_Statement]


class Cell(msgspec.Struct):
    """A table cell showing the vote or proposal that a member received. ``tone`` is the CSS class for its colour."""

    text: str
    tone: str


class Row(msgspec.Struct):
    """One member's proposal or vote in one round, with a cell per recipient. ``wrong`` labels any violation."""

    round: int
    by: str
    did: str
    cells: list[Cell]
    is_conflicting: bool
    wrong: str


class HeightTable(msgspec.Struct):
    """The proposals and votes at one height. Letters stand for blocks; ``values`` lists (letter, block hash)."""

    height: int
    sentence: str
    hearers: list[str]
    rows: list[Row]
    left_out: int
    decided: list[Cell]
    values: list[tuple[str, str]]


class Lies(msgspec.Struct):
    guilty: list[Guilty]
    why: dict[str, str]
    talks: list[HeightTable]
    heights: int | None
    """at how many heights a rule was violated; None if an earlier release checked the run"""


def lies(results: Sequence[Result]) -> Lies | None:
    """Build the report section on Byzantine members. Return None if the ``accountability`` checker found none."""
    for result in results:
        if result.checker == "accountability" and result.coverage.get("guilty"):
            guilty = msgspec.convert(result.coverage["guilty"], list[Guilty])
            found = msgspec.convert(result.coverage.get("conversations", []), list[_Conversation])
            heights = result.coverage.get("heights_with_violations")
            return Lies(guilty, _EXPLANATIONS, [_height_table(one) for one in found], heights)
    return None


def _height_table(talk: _Conversation) -> HeightTable:
    hearers = sorted(
        {who for statement in talk.statements for who in statement.heard_by} | talk.decided.keys()
    )
    hashes = [statement.value for statement in talk.statements if statement.value is not None]
    letters = {
        value: _letter(index) for index, value in enumerate(dict.fromkeys([*hashes, *talk.decided.values()]))
    }
    ordered = sorted(talk.statements, key=lambda s: (s.round, KINDS.index(s.kind), s.by))
    rows = [
        _row(list(same), hearers, letters)
        for _, same in groupby(ordered, key=lambda s: (s.round, s.kind, s.by))
    ]
    return HeightTable(
        height=talk.height,
        sentence=_sentence(talk, rows, letters),
        hearers=hearers,
        rows=rows[:ROWS_MAX],
        left_out=max(0, len(rows) - ROWS_MAX),
        decided=[_cell([(talk.decided[who], -1)] if who in talk.decided else [], letters) for who in hearers],
        values=[(letter, value) for value, letter in letters.items()],
    )


def _letter(index: int) -> str:
    """Return ``A`` to ``Z``, then ``A2`` and so on."""
    return chr(ord("A") + index % 26) + (str(index // 26 + 1) if index >= 26 else "")


def _row(same: list[_Statement], hearers: list[str], letters: dict[str, str]) -> Row:
    first = same[0]
    heard = [[(s.value, s.valid_round) for s in same if who in s.heard_by] for who in hearers]
    forgets = _AMNESIA_LABELS.get(first.kind, "") if any(s.proves == "amnesia" for s in same) else ""
    return Row(
        round=first.round,
        by=first.by,
        did=_VERBS[first.kind],
        cells=[_cell(values, letters) for values in heard],
        is_conflicting=len(same) > 1,
        wrong="conflicting messages" if len(same) > 1 else forgets,
    )


def _cell(heard: Sequence[tuple[str | None, int]], letters: dict[str, str]) -> Cell:
    """Build a table cell from the (block hash, valid round) pairs that one member received."""
    names = ["nil" if value is None else letters[value] for value, _ in heard]
    phrases = [
        f"{name} (from round {at})" if at >= 0 else name for name, (_, at) in zip(names, heard, strict=True)
    ]
    return Cell(" and ".join(phrases), names[0].lower() if len(names) == 1 else "both")


def _sentence(talk: _Conversation, rows: Sequence[Row], letters: dict[str, str]) -> str:
    """Summarize the equivocation at one block height in a sentence: who equivocated, and what each member decided."""
    conflict = next((row for row in rows if row.is_conflicting), None)
    phrases = []
    if conflict is not None:
        who = prose.listing(sorted({row.by for row in rows if row.is_conflicting}))
        phrases.append(
            f"{who} sent conflicting messages to different nodes, starting in round {conflict.round}"
        )
    outcomes = {
        letters[value]: [n for n, v in talk.decided.items() if v == value] for value in talk.decided.values()
    }
    if len(outcomes) > 1:
        phrases.append(
            " and ".join(f"{prose.listing(who)} decided {letter}" for letter, who in outcomes.items())
        )
    elif outcomes:
        phrases.append(f"every honest node that reached a decision chose {next(iter(outcomes))}")
    return "; ".join(phrases)
