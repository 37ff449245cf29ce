"""What a family of faults needs (docs/extending.md)."""

from splitbrain_loader.names import own_packages

with own_packages():
    from nemeses.draws import Draws
    from nemeses.family import (
        HONESTY,
        REACHABLE,
        SPOKEN_TO,
        Effect,
        Family,
        Parameter,
        Shape,
        Words,
        each,
        linger,
    )
    from nemeses.fault import Fault, Trigger
    from nemeses.phrases import Phrase, count, listing, of_nodes
    from nemeses.port import FaultPort, Lie
    from nemeses.targets import resolve
    from nodes.liar import Way

__all__ = [
    "HONESTY",
    "REACHABLE",
    "SPOKEN_TO",
    "Draws",
    "Effect",
    "Family",
    "Fault",
    "FaultPort",
    "Lie",
    "Parameter",
    "Phrase",
    "Shape",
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
