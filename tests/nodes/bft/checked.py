"""Chains whose members are checked by the step invariants."""

from functools import partial

from nodes.bft.member import Member
from nodes.bft.messages import PRECOMMIT
from nodes.bft.system import SYSTEM
from nodes.kernel import CancelTimer, Persist, SetTimer, Start, Timer
from tests.nodes.bft.chain import NOW, Chain, write


class Host:
    """What the simulator would show of a member whose writes are durable at once."""

    def __init__(self, build, recovered):
        self._build = build
        self.timers = set()
        self.durable = self.written = recovered

    def follow(self, event, effects):
        self.durable = self.written
        if type(event) is Timer:
            self.timers.discard(event.name)
        for effect in effects:
            if type(effect) is SetTimer:
                self.timers.add(effect.name)
            elif type(effect) is CancelTimer:
                self.timers.discard(effect.name)
            elif type(effect) is Persist:
                self.written = (*(() if effect.compacts else self.written), *effect.records)

    def restarted(self, records):
        member = self._build()
        member.handle(Start(records), NOW)
        return member


def checked_chain(member=Member, **config):
    invariants, hosts = [make() for make in SYSTEM.step_invariants], {}
    for invariant in invariants:
        invariant.hosts = hosts

    class Checked(member):
        def handle(self, event, now):
            effects = self.handle_all(event if type(event) is list else [event], now)
            if type(event) is Start:
                build = partial(member, self._id, self._members, self.core.config)
                hosts[self._id] = Host(build, event.recovered)
            hosts[self._id].follow(event, effects)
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
