"""Nodes: the reference protocols, and the hosts that run a protocol as a process.

A protocol is a core, a state machine: it turns events into effects, such as messages, timers and writes. The core's
host performs the effects, in the order given.
"""

from splitbrain_loader import installations

__path__ = installations.search_path(__name__, __path__)
