"""What a family of faults needs (docs/extending.md)."""

from splitbrain_loader.names import own_packages

with own_packages():
    from nemeses.draws import Draws
    from nemeses.family import (
        EXECUTION,
        HONESTY,
        LIFE,
        MESSAGES,
        REACHABLE,
        Effect,
        Family,
        Parameter,
        Shape,
        Words,
        each,
        linger,
    )
    from nemeses.fault import Fault, Trigger
    from nemeses.phrases import Phrase, of_nodes
    from nemeses.port import (
        ClientPort,
        ClockPort,
        DataPort,
        FaultPort,
        Lie,
        LinkRule,
        NetworkPort,
        PowerPort,
        ProcessPort,
        ResourcePort,
        TrafficPort,
    )
    from nemeses.targets import resolve
    from nodes.liar import Way
    from splitbrain_io.english import count, listing

__all__ = [
    "EXECUTION",
    "HONESTY",
    "LIFE",
    "MESSAGES",
    "REACHABLE",
    "ClientPort",
    "ClockPort",
    "DataPort",
    "Draws",
    "Effect",
    "Family",
    "Fault",
    "FaultPort",
    "Lie",
    "LinkRule",
    "NetworkPort",
    "Parameter",
    "Phrase",
    "PowerPort",
    "ProcessPort",
    "ResourcePort",
    "Shape",
    "TrafficPort",
    "Trigger",
    "Way",
    "Words",
    "count",
    "each",
    "linger",
    "listing",
    "of_nodes",
    "resolve",
]
