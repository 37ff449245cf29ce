"""Chains whose members are checked by the step invariants."""

from nodes.bft.member import Member
from nodes.bft.messages import PRECOMMIT
from nodes.bft.system import SYSTEM
from tests.nodes.bft.chain import Chain, write


def checked_chain(member=Member, **config):
    invariants = [make() for make in SYSTEM.step_invariants]

    class Checked(member):
        def handle(self, event, now):
            effects = self.handle_all(event if type(event) is list else [event], now)
            for invariant in invariants:
                invariant(self._id, self, event, effects, now)
            return effects

    return Chain(member=Checked, **config)


def lagging(heights, **config):
    """Return a chain whose node n0 has missed all heights, and gets only the messages that a test gives it."""
    chain = checked_chain(lost=lambda _src, dst, _: dst == "n0", **config)
    grow(chain, heights)
    return chain


def grow(chain, heights):
    for _ in range(heights):
        number = chain.heights()["n1"]
        chain.ask("c", number, write(number), "n1", "n2", "n3")
        for timer in ("propose", PRECOMMIT):
            chain.pass_time(timer, "n1", "n2", "n3")
