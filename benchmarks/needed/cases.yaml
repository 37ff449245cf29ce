# Every simulated recipe and cost scenario is in one of these three parts. `python -m benchmarks.needed` checks the first.

# A stored bug that is missed without it, or found much later. It was not written for this purpose.
cases:
  steps: unseen_bugs/second/bft-second-proposal.patch
  dense: benchmarks/protocols/two_phase_commit.py:unforced-commit
  long-tail: pull_requests/first/raft-bug-kept-log-tail.patch
  overload: pull_requests/hard/bft-bug-forwarding-limit.patch
  backlog: pull_requests/hard/raft-slowdown-oldest-forward.patch
  repeated fault: pull_requests/hard/gossip-growth-nacked-relays.patch

# Why it stays without a case.
exempt:
  fresh: takes the seeds that no other short recipe takes
  faults: is the only recipe for long runs
  steady load: defines the released metrics per operation
  idle: alone measures idle_messages, idle_bytes and idle_syncs
  failover: alone measures failover
  crash detection: alone measures detection
  lost quorum: alone measures quorum_recovery
  growing state: defines the released metrics of a large state

# These are older than the rule, and have no case yet. Give one a case or delete it; add none.
unproven:
  - focused
  - setting
  - tamper
  - large-values
  - partition
  - small limits
  - long absence
