"""Block time: CometBFT's proposer-based timestamps, with bounds that f validators cannot move.

A proposer stamps a new block with its clock, and correct validators prevote it only if their own clocks agree.
Differences from CometBFT's specification:

- A stamp is an interval. Its end is ``delay_ms`` later for each round, or late enough for the transfer of a large
  block, which is how the accepted delay grows. Leases start at the end and expire by the beginning, so a proposer
  cannot shorten one by backdating a late round or a large block.
- A stamp need not exceed the previous one; the board's time just does not go back. So no proposer has to wait, and
  clocks that are set back stop neither the chain nor its leases. A stamp that shows such a step gets no time for
  a transfer. The board's Unix time goes back to its beginning, so a long one could revive expired requests.
- A validator compares a stamp with its clock when it prevotes, not when the proposal arrives. That is later if it
  lagged, and it may then prevote nil.

If a quorum's clocks disagree, the board stalls until the rounds' growing delay covers the difference. If they go back
together, current leases last longer, by at most that step.
"""

from __future__ import annotations

import msgspec

from fleet.bft.config import BoardConfig


def _length_ms(round_: int, config: BoardConfig, transfer_ms: int) -> int:
    """Return the length of the stamp for a block that is new in this round, and may take so long to send."""
    return max(round_ * config.delay_ms, transfer_ms - config.delay_ms)


def stamp(clock_ms: int, round_: int, config: BoardConfig, transfer_ms: int = 0) -> tuple[int, int]:
    return clock_ms, clock_ms + _length_ms(round_, config, transfer_ms)


def is_timely(
    time: tuple[int, int], clock_ms: int, round_: int, config: BoardConfig, transfer_ms: int = 0
) -> bool:
    """Return whether a validator whose clock shows ``clock_ms`` may prevote a block that is new in this round."""
    earliest, latest = time
    return (
        latest - earliest <= _length_ms(round_, config, transfer_ms)
        and earliest - config.precision_ms <= clock_ms <= latest + config.delay_ms + config.precision_ms
    )


class Clock(msgspec.Struct, array_like=True):
    """The replicated time, in ms."""

    wall: int = 0
    """the latest beginning of a stamp: Unix time"""
    offset: int = 0
    """how far the validators' clocks were certainly set back in all. The board's time is Unix time plus this"""
    now: int = 0
    """the board's time at the latest end of a stamp. Leases, timeouts and backoffs start here"""

    def set_back_ms(self, time: tuple[int, int], config: BoardConfig) -> int:
        """Return how far a stamp shows that the clocks were set back: the part that no proposer can cause."""
        return max(0, self.wall - time[1] - config.slack_ms)

    def advance(self, time: tuple[int, int], config: BoardConfig) -> None:
        earliest, latest = time
        if set_back := self.set_back_ms(time, config):
            self.offset, self.wall = self.offset + set_back, earliest
        self.wall, self.now = max(self.wall, earliest), max(self.now, latest + self.offset)

    def passed(self, wall_ms: int, config: BoardConfig) -> int:
        """Return the board's time up to which leases have certainly run in full, at the Unix time ``wall_ms``."""
        return wall_ms + self.offset - config.slack_ms
