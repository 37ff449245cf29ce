# Every simulated recipe and cost scenario is in one of these three parts. `python -m benchmarks.detection.needed` checks the first.

# A stored bug that is missed without it, or found much later. It was not written for this purpose.
cases:
  steps: unseen_bugs/second/bft-second-proposal.patch
  dense: benchmarks/protocols/two_phase_commit.py:unforced-commit
  long-tail: pull_requests/first/raft-bug-kept-log-tail.patch
  overload: pull_requests/hard/bft-bug-forwarding-limit.patch
  backlog: pull_requests/hard/raft-slowdown-oldest-forward.patch
  repeated fault: pull_requests/hard/gossip-growth-nacked-relays.patch
  long absence: pull_requests/first/gossip-slowdown-regossip-repairs.patch

# Why it stays without a case.
exempt:
  fresh: takes the seeds that no other short recipe takes
  faults: is the only recipe for long runs
  steady load: defines the released metrics per operation
  heavy load: alone measures the released metrics syncs and latency with full batches
  idle: alone measures idle_messages, idle_bytes and idle_syncs
  failover: alone measures failover
  crash detection: alone measures detection
  lost quorum: alone measures quorum_recovery
  growing state: defines the released metrics of a large state
  partition: alone measures convergence and repair_bytes
  partial partition: alone measures leader_changes
  small limits: alone measures snapshot_bytes if the default limits cause no snapshot, as in Raft
  large-values: is all that the released field large_values adds to a hunt

# The hunt of a change has found this bug through it, but too seldom for the check. Prove one or delete it; add none.
unproven:
  focused: pull_requests/hard_second/bft-bug-own-vote-unchecked.patch
  tamper: pull_requests/hard_second/bft-bug-own-vote-unchecked.patch
  setting: pull_requests/second/raft-bug-resumed-snapshot.patch
