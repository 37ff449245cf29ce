"""Declarations for the protocols in ``benchmarks/protocols/``, by the name of the system.

They stand apart, so that the same protocol files and patches run with them, without them, and on earlier releases.
"""

from splitbrain import agreed, bounded, durable, never_decreases

# fmt: off
DECLARATIONS = {
    "chain": (
        never_decreases("epoch", lambda c: (c.master or c).view.epoch),
        never_decreases("committed", lambda c: c.committed, of="server"),
        agreed("view", lambda c: {c.view.epoch: c.view}, of="server"),
        agreed("log", lambda c: None if c.is_tail else c.log[: c.committed], of="server"),
        agreed("data", lambda c: {(c.view.epoch, len(c.log)): c.data.digest} if c.caught_up else None, of="server"),
        durable("view", lambda c: (c.master.view, c.master.holders), of="master"),
        durable("state", lambda c: (c.view, c.data.digest, c.log), told_by=("Forward", "Ack", "Answer"), of="server"),
        durable("boot", lambda c: c.boot, told_by="Ping", of="server"),
        bounded("committed", lambda c: c.committed, lambda c: len(c.log), of="server"),
    ),
    "delta-set": (
        never_decreases("sequence", lambda c: c.sequence),
        never_decreases("context", lambda c: c.set.context),
        never_decreases("acknowledged", lambda c: c.acked),
        agreed("dots", lambda c: {dot: item for dot, item in c.set.store.items() if dot[0] != c.id}),
        durable("state", lambda c: (c.sequence, c.set.context, c.set.store)),
        bounded("acknowledged", lambda c: max(c.acked.values(), default=0), lambda c: c.sequence),
        bounded("buffer", lambda c: c.buffer, lambda c: min(c.sequence, c.config.buffer_max)),
        bounded("elements", lambda c: c.set.dots, lambda c: len(c.set.store)),
    ),
    "in-sync-replicas": (
        never_decreases("partition", lambda c: (c.partition.epoch, c.partition.version)),
        never_decreases("watermark", lambda c: c.watermark, of="broker"),
        agreed("partition", lambda c: {c.partition.version: c.partition}, of="broker"),
        agreed("log", lambda c: c.log[: c.watermark], of="broker"),
        agreed("data", lambda c: {c.watermark: c.data.digest}, of="broker"),
        agreed("tail", lambda c: {(len(c.log), c.last_epoch()): c.log[-3:]} if c.role == "follower" else None,
               of="broker"),
        durable("partition", lambda c: c.partition, of="controller"),
        durable("log", lambda c: (c.partition, c.log), told_by=("Fetch", "Fetched", "EpochEnd"), of="broker"),
        bounded("watermark", lambda c: c.watermark, lambda c: len(c.log), of="broker"),
    ),
    "percolator": (
        never_decreases("timestamp", lambda c: c.last, of="oracle"),
        never_decreases("settled writes", lambda c: c.outcomes.keys(), of="tablet"),
        never_decreases("latest version", lambda c: {key: v[-1][0] for key, v in c.versions.items()}, of="tablet"),
        agreed("commit", lambda c: {start: at for (_, start), at in c.outcomes.items() if at}, of="tablet"),
        agreed("start", lambda c: {t.start: (c.id, t.client, t.msg_id) for t in c.running if t.start}, of="worker"),
        durable("timestamp", lambda c: c.last, of="oracle"),
        durable("incarnation", lambda c: c.incarnation, told_by="AskTime", of="worker"),
        durable("state", lambda c: (c.locks, c.outcomes, c.versions), of="tablet"),
        bounded("stale locks", lambda c: sum((k, v.start) in c.outcomes for k, v in c.locks.items()), 0, of="tablet"),
    ),
    "primary-backup": (
        never_decreases("views", lambda c: {"active": c.active.number, "latest": c.latest.number}, of="manager"),
        never_decreases("lease", lambda c: c.leased_until, of="manager"),
        never_decreases("position", lambda c: (c.view, c.applied), of="replica"),
        agreed("primary", lambda c: {c.view: c.id} if c.role != "backup" else None, of="replica"),
        agreed("committed data", lambda c: {c.applied: c.data.digest} if c.role == "primary" else None, of="replica"),
        agreed("sessions", lambda c: {(c.applied, c.data.digest, c.view): len(c.sessions)}, of="replica"),
        durable("active view", lambda c: c.active, of="manager"),
        durable("latest view", lambda c: c.latest.number, of="manager"),
        durable("lease", lambda c: c.leased_until, told_by="Grant", of="manager"),
        durable("state", lambda c: (c.view, c.applied, c.data.digest, c.sessions), told_by="Ack", of="replica"),
    ),
    "two-phase-commit": (
        never_decreases("id", lambda c: (c.boot, c.number)),
        agreed("branch", lambda c: {(c.id, t): b.writes for t, b in c.branches.items() if b.prepared}, of="shard"),
        durable("boot", lambda c: c.boot, told_by=("Execute", "Executed")),
        durable("decisions", lambda c: c.committing.keys(), told_by=("Commit", "Reply"), of="coordinator"),
        durable("prepared", lambda c: {t: b.writes for t, b in c.branches.items() if b.prepared}, of="shard"),
        durable("data", lambda c: c.data, of="shard"),
        bounded("stray locks", lambda c: {t for h in c.locks.values() for t in h} - {*c.branches}, 0, of="shard"),
        bounded("writers", lambda c: [h for h in c.locks.values() if len(h) > 1 and any(h.values())], 0, of="shard"),
    ),
    "zab": (
        never_decreases("accepted epoch", lambda c: c.accepted),
        never_decreases("history", lambda c: (c.current, len(c.history))),
        agreed("leader", lambda c: {c.accepted: c.id} if c.role == "leader" else None),
        agreed("delivered", lambda c: c.history[: c.delivered]),
        agreed("data", lambda c: {c.delivered: c.data.digest}),
        agreed("last proposals", lambda c: {(c.current, len(c.history)): c.history[-3:]}),
        durable("promise", lambda c: (c.accepted, c.promised_to), told_by=("NewEpoch", "AckEpoch", "Ack")),
        durable("history", lambda c: (c.current, c.history), told_by=("AckEpoch", "NewLeader", "Ack")),
        bounded("delivered", lambda c: c.delivered, lambda c: len(c.history)),
    ),
}
# fmt: on
