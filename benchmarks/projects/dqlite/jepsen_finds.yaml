# What Jepsen found in dqlite and its Raft library that Debian 12's version has.
# Model-labelled from issue threads, git history and source. Nothing was run.
# "raft#N" is an issue of github.com/canonical/raft, and likewise for the others.

version:
  libraft: 0.15.0-1 (v0.15.0, 17ce02f)
  dqlite: 1.11.1-1 (v1.11.1, 56574cb3)
  debian_patches: >-
    Both src/ trees equal the upstream tags. libraft has one patch, to a unit test;
    dqlite has none.
  assertions: >-
    Debian's libraft2 has no assertions: the build defines NDEBUG unless it is configured
    with --enable-debug, and the amd64 library does not import __assert_fail. libdqlite0
    keeps its own. A libraft assertion below can be a failure's title only in a rebuild
    with assertions on.
  jepsen_setting: At its last commit the Jepsen application snapshots every 128 entries and keeps 1024.

limits:
  - The search returns only the start of a long thread, so later comments were not read.
  - >-
    No search returned a thread of canonical/jepsen.dqlite; only its git history was read.
    Search by similarity may also have missed issues of the other two repositories.

fields:
  symptom: What was filed, with the function, file and line as they are in this version.
  debian_binary: >-
    How it shows in Debian's packages. "same" is as filed; "changed" is another crash at the
    same place; "indirect" has no title of its own. The last two are inferred from the source.
  needs: What the thread or the fix's pull request names. needs_inferred comes from the source.
  fix: Commits in the issue's repository, with the first release that has them.
  confidence: >-
    That this version has the bug. "high" means that the faulty path is here as it was when
    filed; "medium" means that the faulty code is here, but Jepsen's route to it differs or
    could not be read.

finds:
  - ref: raft#314
    duplicates: [raft#320]
    symptom:
      kind: assertion
      function: progressShouldReplicate
      assertion: p->next_index <= last_index + 1
      at: src/progress.c:118
    debian_binary: indirect
    without_assertion: >-
      The leader tries to send a snapshot to a follower that is ahead of it. It can also reuse
      an index and term for another entry, so that replicas apply different writes (raft#320).
    needs: Jepsen's disk fault, seen with the bank workload; a log write fails on the leader.
    fix: {commits: [0cac59c], release: v0.16.0}
    confidence: high
    evidence: appendLeaderCb drops the failed entries from memory, and the node remains leader.

  - ref: raft#323
    duplicates: [raft#250]
    symptom:
      kind: assertion
      function: membershipRollback
      assertion: entry != NULL
      at: src/membership.c:160
    debian_binary: changed
    without_assertion: SIGSEGV in configurationDecode, called from membershipRollback.
    needs: >-
      An uncommitted membership change is undone after a snapshot has removed the entry of the
      previous configuration from the log.
    needs_inferred: A change of leader, such as by a partition, during the membership change.
    fix: {commits: [baa8f52], release: v0.17.1}
    confidence: high
    evidence: The rollback looks only in the log. raft#250 reported this line in 2021.

  - ref: raft#324
    duplicates: [raft#332, dqlite#447]
    symptom:
      kind: assertion
      function: uvMaybeFireCloseCb
      assertion: uv->truncate_work.data == NULL
      at: src/uv.c:197
    other_symptom:
      kind: SIGSEGV
      function: uvTruncateAfterWorkCb
      at: src/uv_truncate.c:101-112
      filed_as: raft#332
    debian_binary: same
    without_assertion: Only the SIGSEGV remains, or an abort for heap damage from the double free.
    needs: A follower shuts down while it truncates conflicting entries.
    needs_inferred: A graceful stop, not SIGKILL, soon after a change of leader.
    fix: {commits: [5319cd9, 23eb201], release: v0.17.1 and v0.18.0}
    confidence: high
    evidence: >-
      uvBarrierClose runs the truncation's callback a second time, which frees the request while
      a worker uses it. That explains both symptoms, hence the merge; the makers' pull request
      344 only suspects that they share a cause.

  - ref: raft#338
    symptom:
      kind: assertion
      function: removeSuffix
      assertion: index <= logLastIndex(l)
      at: src/log.c:814
      called_from: [logTruncate, appendLeaderCb]
    debian_binary: indirect
    without_assertion: >-
      Harmless if the index is one past the log's end. Further out, a count wraps around and the
      node probably crashes in removeSuffix or refsDecr.
    needs: >-
      Partitions, kills and stops with the bank workload. Two or more of a leader's pending log
      writes are cancelled, oldest first.
    fix: {commits: [8b9c95c], release: v0.17.1}
    confidence: high
    evidence: appendLeaderCb truncates after every failed write, even if the entry is already gone.

  - ref: raft#339
    duplicates: [raft#343]
    symptom:
      kind: SIGSEGV
      function: uvClientInit
      at: src/uv_send.c:93
      called_from: [uvGetClient, UvSend, sendAppendEntriesResult, installSnapshotCb]
      detail: strlen on an invalid address.
    debian_binary: same
    needs: >-
      Partitions, kills and stops with the bank workload. A follower becomes a candidate while it
      installs a snapshot.
    fix: {commits: [05746af, 4fbd3c0], release: v0.17.1}
    confidence: high
    evidence: installSnapshotCb reads the follower's leader address in every state but unavailable.

  - ref: raft#350
    symptom:
      kind: SIGSEGV
      function: uvClientInit
      at: src/uv_send.c:93
      called_from: [uvGetClient, UvSend, sendAppendEntriesResult, appendFollowerCb]
      detail: >-
        strlen on a null address. Only the caller tells it from raft#339, so one title without a
        stack counts for one of the two.
    debian_binary: same
    needs: The node's role or term changes while its log write is pending. No fault is named.
    needs_inferred: A slow write or a pause, with an election.
    fix: {commits: [35479fc], release: v0.17.1}
    confidence: high
    evidence: appendFollowerCb replies without checking that the follower knows a leader.

  - ref: raft#372
    symptom:
      kind: node cannot start
      function: raft_start
      match: closed segment .* is past last snapshot
      at: src/uv.c:316
    debian_binary: same
    needs: A follower has to truncate its log while a snapshot's barrier is active; then a restart.
    needs_inferred: Frequent snapshots and changes of leader.
    fix: {commits: [ad11428, 50d72f2], release: v0.18.0}
    confidence: high
    evidence: >-
      UvBarrier loses a second barrier when every open segment already has one. Snapshots have
      used barriers since a3de078, which this version has. Other damage to the log, such as that
      of raft#450, can give the same message.

  - ref: raft#386
    symptom:
      kind: assertion
      function: recvAppendEntries
      assertion: r->state == RAFT_FOLLOWER || r->state == RAFT_CANDIDATE
      at: src/recv_append_entries.c:86
      detail: Two leaders in one term. One run also had stale reads.
    debian_binary: indirect
    without_assertion: >-
      A leader handles its rival's entries as if it were a follower, which can crash it or make
      replicas differ. A stale read alone is no match, since dqlite documents those.
    needs: >-
      A node stands for election while a configuration entry that it received is not yet on its
      disk. The thread suspects a partition.
    needs_inferred: Membership or role changes, and a slow write or a pause.
    fix: {commits: [a54636b, 634cb11, f65b6e7], release: v0.18.0}
    confidence: high
    evidence: >-
      Elections use the log in memory, but a configuration takes effect only once it is stored,
      and not at all if the node has stopped being a follower by then.

  - ref: raft#450
    symptom:
      kind: assertion
      function: UvTruncate
      assertion: index < uv->append_next_index
      at: src/uv_truncate.c:153
    debian_binary: indirect
    without_assertion: >-
      The truncation goes ahead with an index that is not on disk. It can crash in
      uvTruncateWorkCb, or leave a gap between segments that prevents the next start.
    needs: Partitions with the disk fault, in the bank and append workloads; a follower's write fails.
    fix: {commits: [857e17e, a5cef60], release: v0.18.0}
    confidence: high
    evidence: >-
      A failed write moves append_next_index back, while appendFollowerCb keeps the entries in
      memory.

  - ref: raft#454
    symptom:
      kind: assertion
      function: getRequest
      assertion: req->type == type
      at: src/replication.c:456
      called_from: [appendLeaderCb]
    debian_binary: indirect
    without_assertion: A barrier request is completed as if it were a command, probably with no visible harm.
    needs: Pauses with the disk fault, in the append workload; a new leader fails to write a barrier entry.
    fix: {commits: [23ed201], release: v0.18.0}
    confidence: medium
    evidence: >-
      appendLeaderCb takes every failed entry for a command. Jepsen hit it through the barrier that
      starts each term, which came later (29bb302). Here the barrier must be dqlite's own, which
      it writes when a statement finds unapplied entries.

  - ref: raft#470
    symptom:
      kind: assertion
      function: refsTryInsert
      assertion: next_slot->term != term
      at: src/log.c:87
    debian_binary: indirect
    without_assertion: Two entries share a key in the reference counts, which can leak one or free one early.
    needs: >-
      Partitions with the disk fault, in the bank workload. A leader's write fails, and an entry
      of the same index and term is appended while the dropped one is still referenced.
    fix: {commits: [8be539d], release: v0.18.1}
    confidence: medium
    evidence: >-
      In Jepsen's run the leader stepped down on the failed write, which came later (0cac59c).
      Here it stays and gives its next entry the same index and term, so the route overlaps with
      that of raft#314.

  - ref: dqlite#416
    symptom:
      kind: SIGSEGV
      function: failure
      at: src/gateway.c
      called_from: [handle_exec_sql_cb, leaderExecDone, leader__close]
      detail: The request is null. The callers are inferred from the source.
    debian_binary: same
    needs: The barrier before a statement is refused; the fix's test does it with a leadership transfer.
    needs_inferred: >-
      An EXEC_SQL request while entries are unapplied; then the connection closes or the node
      loses leadership.
    fix: {commits: [1ac9ddf7, fd9c6d83], release: v1.12.0}
    confidence: high
    evidence: leader__exec leaves l->exec set when leader__barrier fails.

  - ref: dqlite#423
    symptom:
      kind: assertion
      function: gateway__resume
      assertion: g->stmt != NULL
      at: src/gateway.c:1105
    debian_binary: same
    needs: The leader's database connection is closed during a request. No fault is named.
    needs_inferred: Leadership is lost between two batches of rows of a QUERY_SQL with a large result.
    fix: {commits: [3a800c74], release: v1.12.0}
    confidence: high
    evidence: gateway__leader_close clears the statement and keeps the request (since 4cac7bdd).

  - ref: dqlite#541
    related: [dqlite#355]  # The same assertion in LXD's tests, March 2022.
    symptom:
      kind: assertion
      function: vfsInvalidateWalIndexHeader
      assertion: shm->shared[i] == 0
      at: src/vfs.c:2371
    debian_binary: same
    needs: >-
      A leader is paused with a transaction open. On resuming, it steps down and applies the new
      leader's writes within one turn of its event loop.
    fix: {commits: [9b3ac556], release: v1.16.1}
    confidence: high
    evidence: monitor_cb looks for lost leadership only once in each turn of the loop.

left_out:
  - refs: [raft#356]
    why: later code
    reason: The assertion `request->term == r->current_term` came in January 2023 and is not in v0.15.0.
  - refs: [raft#355]
    why: later code
    reason: >-
      It needs a leader that commits beyond what it has stored, which 1996d32 introduced. The
      assertion `r->last_applied <= r->commit_index` (replicationApply) is here, but a failure of
      it would have another cause.
  - refs: [dqlite#427]
    why: later code
    reason: >-
      `t->write_cb == NULL` (transport__write) failed because of 1ac9ddf7, the first fix for
      dqlite#416; fd9c6d83 corrected that a day later.
  - refs: [raft#478, dqlite#575]
    why: the test
    reason: >-
      The makers put `segments != NULL` (uvTruncateWorkCb) down to jepsen.dqlite#125, and it
      stopped after a fix there. Member removal probably wiped the files of a running node. The
      assertion is here, at src/uv_truncate.c:44.
  - refs: [raft#471, raft#291, dqlite#591]
    why: the test
    reason: >-
      `i < n_segments` (uvTruncateWorkCb) failed with segment files missing, and the makers credit
      jepsen.dqlite#138, which makes the test's kill forceful. The assertion is here, at
      src/uv_truncate.c:58; a failure of it with no files deleted would be a real bug.
  - refs: [raft#405, dqlite#585]
    why: the Go client or the test
    reason: The test application's own check on roles failed; go-dqlite assigns the roles.
  - refs: [raft#407]
    why: the test
    reason: The test application declines to restart a node that it has marked as removed.
  - refs: [go-dqlite#213]
    why: the Go client, and later code
    reason: Jepsen met it in disk mode after 67915a28, and this version has neither.
  - refs: [dqlite#258]
    why: the test
    reason: The makers traced this report of 2020 to a mistake in the reporter's test.
  - refs: [raft pull 218, raft pull 264, dqlite pull 269]
    why: fixed earlier
    reason: Merged between 2020 and February 2022, before these releases.

# Neither counted nor ruled out.
undecided:
  - refs: [raft#390, dqlite#587]
    reason: >-
      An outside group's private variant of Jepsen reported G0, G1c, lost updates and incompatible
      orders. The part of the thread that could be read settles neither the version nor a cause.
  - refs: [raft#396]
    reason: >-
      A use after free when a leadership transfer times out with its message still queued. The fix
      (c6cfe58, v0.18.0) is later than this version, but nothing that could be read credits Jepsen.
  - refs: [raft#431]
    reason: Pull request 435 names it as possibly related to raft#372. No search returned it.
