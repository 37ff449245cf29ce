"""What the simulator checks after each step of a validator, beyond nodes/bft/invariants/."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from fleet.invariants import inconsistency
from nodes.bft.messages import NO_ROUND, PREVOTE, Spoke
from nodes.bft.rules import MS
from nodes.kernel import Effect, Now, Persist, Trace

CHECK_EVERY = 16
"""heights between two checks of the whole board"""


class BoardBlocks:
    """A validator prevotes a new block only if its time is near the validator's clock. The board is consistent."""

    tolerates_byzantine = True

    def __call__(self, _node: str, member: Any, _event: object, effects: Sequence[Effect], now: Now) -> None:
        core = member.core
        ledger, config = core.ledger, core.config
        for effect in effects:
            if type(effect) is Trace and effect.kind == "apply" and ledger.height % CHECK_EVERY == 0:
                why = inconsistency(ledger.machine, ledger.clock.passed(ledger.clock.wall, config))
                assert not why, f"at height {ledger.height}, {why}"
            elif (
                type(effect) is Persist and not effect.compacts and type(record := effect.records[0]) is Spoke
            ):
                said = record.statement
                if (said.kind, said.valid_round) == (PREVOTE, NO_ROUND) and said.value in core.values:
                    age_ms = now.wall_ns // MS - core.values[said.value][2][0]
                    sending_ms = (
                        2 * core.transfers.ticks(core.sizes[said.value], said.round) * config.status_ms
                    )
                    oldest_ms = max((said.round + 1) * config.delay_ms, sending_ms) + config.precision_ms
                    assert -config.precision_ms <= age_ms <= oldest_ms, (
                        f"the node prevoted a new block whose time differed from its clock by {-age_ms} ms"
                    )
