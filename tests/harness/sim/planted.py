"""Splitbrain's command line with a nondeterministic Raft, which iterates over its peers in an unordered set.

``python -m tests.harness.sim.planted ARGUMENT...`` is ``splitbrain ARGUMENT...`` with that core as Raft.
The order of a set of strings depends on ``PYTHONHASHSEED``, so two processes send the same messages in different
orders.
"""

from __future__ import annotations

import sys

import msgspec

from harness.cli import main
from nodes.raft.core import Raft, RaftConfig
from nodes.systems import SYSTEMS


class Unordered(Raft):
    def _set_members(self, members):
        super()._set_members(members)
        self.peers = set(self.peers)  # the planted defect


def build(node_id, node_ids, bug, config):
    del bug
    return Unordered(node_id, node_ids, msgspec.convert(config, RaftConfig))


if __name__ == "__main__":
    SYSTEMS["raft"] = msgspec.structs.replace(SYSTEMS["raft"], build=build)
    sys.exit(main())
