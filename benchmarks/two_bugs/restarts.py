"""CASPaxos with a deep bug that needs repeated messages and rare timeouts, and a shallow one in restarts."""

import os

from caspaxos import SYSTEM as CORRECT
from caspaxos import Config, CountsRepeatedVotes, Node, Voted
from msgspec.structs import replace

from splitbrain import builder


class Buggy(CountsRepeatedVotes):
    def count(self, proposer, src, vote):
        is_rare = self.config.resend_ms == 8 * self.config.backoff_ms
        (CountsRepeatedVotes if is_rare else Node).count(self, proposer, src, vote)

    def replay(self, record):
        if "shallow" in os.environ["BUGS"]:
            assert not isinstance(record, Voted), "cannot recover a vote"
        super().replay(record)


SYSTEM = replace(CORRECT, build=builder("caspaxos", Buggy, Config, {}), bugs={})
