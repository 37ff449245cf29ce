"""The board on Tendermint with one check removed, for ``splitbrain bugs``. Each bug needs a Byzantine validator."""

from __future__ import annotations

from fleet.bft.member import BoardMember
from fleet.bft.validator import Validator
from nodes.bft.messages import Stamp
from nodes.description import Bug


class AcceptsAnyTime(Validator):
    def _is_timely(self, time: Stamp, size: int) -> bool:  # noqa: ARG002
        return True


class TrustsProposersClock(BoardMember):
    protocol = AcceptsAnyTime


BUGS: dict[str, Bug] = {
    bug.name: bug
    for bug in (
        Bug("unchecked-block-time", 1, "validators accept any time that a proposer gives its block",
            TrustsProposersClock, (("tasks", "two-holders"),), "byzantine", client_symptom=True),
        Bug("trusts-one-reply", 2, "a client accepts the reply of a single validator",
            BoardMember, (("linearizability", "nonlinearizable"),), "byzantine", client_symptom=True, answers=1),
    )
}  # fmt: skip
