"""Do logs deliver every message once, in order and without gaps? ("kafka")

Modelled on the tests of that name in Jepsen and Maelstrom. ``send`` appends a message to the log of a key and returns
its offset; ``poll`` returns messages with their offsets.

``G1c-process``, ``G1c-realtime`` and so on: cycles that also need the order of operations within a process, or in
real time.

Operations: ``send``, ``poll`` and ``txn`` (see kafka_log.py); ``assign`` and ``subscribe``, which take a list of
keys; ``commit``, which takes a map from key to offset; and ``committed``, which returns such a map.

- Messages should be unique per key. One that was sent n times may have n offsets, but the verdict is then at best
  unknown, because its copies cannot be told apart.
- Offsets may have gaps, because transactions use up offsets.
- If an operation has an unknown outcome and one of its messages is polled, all its sends with known offsets count as
  successful.
- After ``subscribe``, keys may be rebalanced at any time, so polls are compared only within an operation.
- Polls in unsuccessful transactions still reveal offsets, but do not advance the consumer's position.
- The final polls must deliver every acknowledged message (kafka_delivery.py).
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Mapping, Sequence
from typing import Any, NamedTuple

from checkers.collections.kafka_commits import Commits, Fate
from checkers.collections.kafka_cycles import CYCLES, Precedence
from checkers.collections.kafka_delivery import Delivery, Undelivered
from checkers.collections.kafka_log import (
    POLL,
    SEND,
    Batch,
    Log,
    Message,
    Send,
    Witness,
    batches,
    indeterminate_sends,
    sends_among,
    uncommitted_polls,
)
from checkers.declarations import (
    BOOLEAN,
    TEXTS,
    Anomalies,
    AnomalyType,
    Detects,
    Evidence,
    Option,
    option_value,
)
from checkers.faults import FINAL, phase_of
from checkers.formatting import canonical, identity, moment, who
from checkers.history import MalformedHistoryError, Op
from checkers.options import FINAL_FROM, PREFILLED
from checkers.result import Result, Tolerated
from checkers.running import Findings, Running, conclude
from checkers.scope import tolerating
from checkers.txn.isolation import of_transactions
from splitbrain_io import english

VERBS = {SEND: "sent", POLL: "polled"}
UNSEEN = "unseen"
UNSEEN_HINT = "If the log need not deliver them, set the checker option `allow: [int-send-skip, unseen]`"
WAIT_HINT = "If delivery takes longer, run the test again with a greater `agree_s`. "
LOST_COMMIT, STALE = "lost-commit", "stale"
STALE_HINT = (
    "if a commit may reach other nodes late, state that with --promise consistency=eventual, or set the checker "
    "option `stale_commits`"
)
COMMITS_KEPT = "Reads of committed offsets reflect the acknowledged commits, and no others."
MESSAGE_FUNCTIONS = frozenset({"send", "poll", "txn"})
Names = list[tuple[str, Hashable]]
"""the key and the ``identity`` of each message that an operation sends"""


class Step(Message):
    """A message, and the operation that sent or polled it."""

    by: Witness


class Pair(NamedTuple):
    """Two messages of one key that a process sent or polled consecutively.

    Whether messages were skipped between them is checked at the end, when all offsets are known. ``prefix`` is
    ``"int-"`` if both belong to the same operation, and empty otherwise.
    """

    prefix: str
    first: Step
    then: Step


class Kafka(Running):
    """Every message is kept in memory, because a later poll may return it. Skipped and lost messages, and the order
    of sends whose offset is unknown, are checked only at the end, because later polls can still change the outcome.
    """

    name = "kafka"
    detects = Detects(lost_writes=2)
    functions = MESSAGE_FUNCTIONS | {
        "assign",
        "subscribe",
        "commit",
        "committed",
        "crash",
        "debug-topic-partitions",
    }
    summary = "Do logs deliver every message once, in order and without gaps?"
    guarantee = (
        "A log delivers every acknowledged message in order, each message has exactly one offset, and no "
        "acknowledged commit is lost."
    )
    checked_results = True
    accepts = (
        Option("allow", TEXTS, "anomalies that are counted but tolerated", ("int-send-skip",)),
        Option(
            "ww_deps",
            BOOLEAN,
            "whether a log's order also orders the sends, which is needed to find G0",
            False,
        ),
        Option(
            "quiet",
            BOOLEAN,
            "whether every acknowledged message must be polled, even if no consumer ends with an empty poll",
            False,
        ),
        PREFILLED.using("whether a log may start with messages that nobody sent", False),
        Option(
            "stale_commits",
            BOOLEAN,
            "whether only each node's last final read of the committed offsets must be up to date",
            False,
        ),
        FINAL_FROM,
    )
    anomalies = Anomalies(
        AnomalyType("inconsistent-offsets", "two messages were reported at one offset"),
        AnomalyType("duplicate", "one message was reported at two offsets"),
        AnomalyType(
            "lost-write",
            "an acknowledged message was never polled, though one at the same or a later offset was",
            title="lost write",
            evidence=Evidence.MISSED_WRITE,
        ),
        AnomalyType(
            UNSEEN, "acknowledged messages were not delivered, even to the final polls", lagging=True
        ),
        AnomalyType(
            "G1a",
            "a message was polled although its send had failed",
            title="aborted read (G1a)",
            evidence=Evidence.MISREAD,
        ),
        AnomalyType("unwritten-message", "a message was polled that nobody had sent"),
        AnomalyType("precommitted-read", "a transaction polled a message that it was sending itself"),
        AnomalyType("poll-skip", "messages were skipped between two successive polls of a process"),
        AnomalyType("nonmonotonic-poll", "a poll returned messages that the same process had already passed"),
        AnomalyType("int-poll-skip", "messages were skipped between polls within one operation"),
        AnomalyType(
            "int-nonmonotonic-poll", "a poll returned messages that the same operation had already passed"
        ),
        AnomalyType("nonmonotonic-send", "a later send of a process got a smaller offset"),
        AnomalyType(
            "int-send-skip", "another operation's message lies between two consecutive sends of one operation"
        ),
        AnomalyType("int-nonmonotonic-send", "within one operation, a later send has a smaller offset"),
        AnomalyType(
            LOST_COMMIT,
            "the committed offset was lower than any commit that may have been the latest",
            guarantee=COMMITS_KEPT,
            kinds={STALE: "a read of committed offsets missed an acknowledged commit"},
            title="missed commit",
            kind_titles={STALE: "stale read"},
            evidence=Evidence.MISSED_WRITE,
            lagging=True,
        ),
        AnomalyType(
            "unexpected-commit",
            "a read returned an offset above every one that was ever committed",
            guarantee=COMMITS_KEPT,
        ),
        *of_transactions(lambda name: name in CYCLES).types,
    )

    def __init__(self, options: Any = None) -> None:
        super().__init__(options)
        self._allowed = frozenset(self.option("allow"))
        unrecognized = sorted(self._allowed - set(self.anomalies))
        if unrecognized:
            raise ValueError(
                f"kafka: unknown anomaly {unrecognized[0]!r}; expected one of {', '.join(self.anomalies)}"
            )
        self._tolerated: dict[str, int] = {}
        self._logs: dict[str, Log] = {}
        self._prefilled = self.option("prefilled")
        self._pairs: list[Pair] = []
        self._last: dict[int | str, dict[tuple[str, str], Step]] = {}
        self._sending: dict[int | str, Names] = {}
        self._subscribed: set[int | str] = set()
        self._indeterminate: dict[int, tuple[Witness, list[Message]]] = {}
        """index of an invocation of unknown outcome -> the operation, and its sends with a known offset"""
        self._commits = Commits(self._report_commit_anomaly)
        self._is_final = False
        self._final_from = self.option("final_from")
        self._delivery = Delivery()
        self._precedence = Precedence(ww=self.option("ww_deps"))
        self._counts = dict.fromkeys(("sends", "polls", "messages_polled", "polls_subscribed"), 0)

    def _log(self, key: str) -> Log:
        found = self._logs.get(key)
        if found is None:
            found = self._logs[key] = Log(key)
        return found

    # --- observing ------------------------------------------------------------------------------------------

    def disturbed(self, op: Op, position: int) -> None:  # noqa: ARG002
        if (phase := phase_of(op)) is not None:
            self._delivery.begin_phase(phase)
            self._is_final |= phase == FINAL

    def began(self, op: Op, position: int) -> None:
        if op.f in MESSAGE_FUNCTIONS:
            self._precedence.began(op, position)
            sending = self._sending[op.process] = []
            for batch in batches(op):
                if batch.kind == SEND:
                    value = batch.rows[0][1]
                    sending.append((batch.key, self._log(batch.key).add(Send(value, op))))
        else:
            is_marked = self._final_from is not None and op.index >= self._final_from
            self._commits.began(op, is_final=self._is_final or is_marked)

    def ended(self, invoke: Op, begin: int, op: Op, end: int) -> None:  # noqa: ARG002
        self._delivery.ended(invoke, op)
        if invoke.f in MESSAGE_FUNCTIONS:
            # Witnesses stay in memory until the end, and explanations do not quote their results.
            by = Witness(
                invoke, Op(op.index, op.time, op.process, op.type, op.f, op.key, None, op.node, op.error)
            )
            self._precedence.ended(invoke, by.done, end)
            sending = self._sending.pop(op.process)
            if sending:
                self._record_send_outcomes(invoke, op, sending)
            if op.type == "ok":
                self._on_ok(by, op, sending)
            else:
                self._record_uncommitted_polls(invoke, op)
            if op.type == "info" and sending:
                self._check_order(by, [one for one in batches(invoke) if one.kind == SEND])
                self._defer_indeterminate_sends(invoke, op, sending)
        elif invoke.f in ("assign", "subscribe"):
            if op.type != "fail":
                kept = {str(key) for key in invoke.value} if isinstance(invoke.value, list | tuple) else set()
                last = self._last.get(op.process, {})
                self._last[op.process] = {name: step for name, step in last.items() if name[1] in kept}
                (self._subscribed.add if invoke.f == "subscribe" else self._subscribed.discard)(op.process)
        else:
            self._commits.ended(invoke, op)
        if op.type == "info":
            self._last.pop(op.process, None)

    def _record_send_outcomes(self, invoke: Op, op: Op, sending: Names) -> None:
        """Record the outcome of an operation's sends. Report an aborted read (G1a) if a failed send was polled."""
        for key, name in sending:
            log = self._logs[key]
            send = log.sends[name]
            if send.invoke is invoke:
                send.done, send.type = op, op.type
                if op.type == "fail" and name in log.polls:
                    self._report_aborted_read(log, send, log.polls[name])
            elif op.type == "fail":
                log.repeats[name] -= 1

    def _defer_indeterminate_sends(self, invoke: Op, op: Op, sending: Names) -> None:
        """Remember the sends of an operation with an unknown outcome, if their offsets are known.

        They are treated as successful once any message of that operation is polled.
        """
        sent = indeterminate_sends(invoke, op)
        if not sent:
            return
        self._indeterminate[invoke.index] = Witness(invoke, op), sent
        if any(
            name in self._log(key).polls and self._log(key).sends[name].invoke is invoke
            for key, name in sending
        ):
            self._confirm_sends(invoke)

    def _confirm_sends(self, invoke: Op) -> None:
        """Count all messages of an operation of unknown outcome as sent, because one of them was polled."""
        by, sent = self._indeterminate.pop(invoke.index, (None, []))
        for message in sent:
            assert by is not None
            log, name = self._log(message.key), identity(message.value)
            if log.sends[name].invoke is invoke:
                log.sends[name].confirmed = True
                self._record_offset(log, message, name, by)

    def _on_ok(self, by: Witness, op: Op, sending: Names) -> None:
        invoke, found = by.invoke, batches(op)
        if sends_among(found) != sending:
            raise MalformedHistoryError(
                f"op {op.index}: this {invoke.f} does not match its invocation (op {invoke.index}): got "
                f"{op.value!r}, expected {invoke.value!r}"
            )
        self._delivery.succeeded(by, found)
        polled: list[int] = []
        always_check = self._prefilled or bool(sending)
        for batch in found:
            key = batch.key
            log = self._logs.get(key) or self._log(key)
            if batch.kind == SEND:
                [(offset, value)] = batch.rows
                if offset is not None:
                    self._record_offset(log, Message(SEND, key, offset, value), identity(value), by)
                continue
            for offset, value in batch.rows:
                name = value if type(value) is int else identity(value)
                # Most messages were polled before, by other consumers, and show nothing new.
                seen = log.polled_at.get(offset)
                if seen is None or seen.name != name or always_check:
                    self._poll(
                        log, Message(POLL, key, offset, value), name, by, is_own=(key, name) in sending
                    )
                    seen = log.polled_at[offset] = self._precedence.message(key, name)
                polled.append(seen.number)
        if sending:
            self._counts["sends"] += len(sending)
        if polled or invoke.f == "poll":
            self._counts["polls"] += 1
            self._counts["messages_polled"] += len(polled)
            self._precedence.polled(invoke, polled, also_sent=bool(sending))
        self._check_order(by, found)

    def _record_uncommitted_polls(self, invoke: Op, op: Op) -> None:
        """Record the messages polled by an operation that failed or has an unknown outcome."""
        by, found = Witness(invoke, op), uncommitted_polls(op)
        for message in (Message(POLL, batch.key, *row) for batch in found for row in batch.rows):
            self._record_offset(self._log(message.key), message, identity(message.value), by)
        if found:
            before = dict(self._last.get(op.process, {}))
            self._check_order(by, found)
            self._last[op.process] = before

    def _record_offset(self, log: Log, message: Message, name: Hashable, by: Witness) -> None:
        """Record the offset of a message. Report two messages at one offset, or one message at two offsets."""
        assert message.offset is not None
        if (
            self._prefilled
            and name in log.sends
            and (log.first_sent is None or message.offset < log.first_sent)
        ):
            log.first_sent = message.offset
            self._check_initial(log)
        here = log.at.setdefault(message.offset, {})
        if name not in here:
            if here:
                other, first = next(iter(here.items()))
                value = log.sends[other].value if other in log.sends else other
                text = (
                    f"offset {message.offset} of key {log.key} held {_value(value)} according to "
                    f"{_describe_operation(first)}, but {_value(message.value)} according to "
                    f"{_describe_operation(by)}"
                )
                self._report("inconsistent-offsets", [first, by], text)
            here[name] = by
        places = log.offsets.setdefault(name, {})
        if message.offset not in places:
            if len(places) > log.repeats.get(name, 0):
                offset, first = next(iter(places.items()))
                text = (
                    f"message {_value(message.value)} of key {log.key} was at offset {offset} according to "
                    f"{_describe_operation(first)}, but at offset {message.offset} according to "
                    f"{_describe_operation(by)}"
                )
                self._report("duplicate", [first, by], text)
            places[message.offset] = by

    def _poll(self, log: Log, message: Message, name: Hashable, by: Witness, *, is_own: bool) -> None:
        assert message.offset is not None
        self._record_offset(log, message, name, by)
        if is_own and log.only_send(name):
            self._report(
                "precommitted-read",
                [by],
                f"{_describe_operation(by)} polled {_describe_message(message)}, an uncommitted "
                "message from the same transaction",
            )
        if log.polled_to is None or message.offset > log.polled_to[0]:
            log.polled_to = message.offset, by
        if name in log.polls:
            return
        log.polls[name] = by
        send = log.sends.get(name)
        if send is None and self._prefilled:
            if log.last_initial is None or message.offset > log.last_initial[0]:
                log.last_initial = message.offset, message, by
                self._check_initial(log)
        elif send is None:
            self._report_unwritten(message, by)
        elif send.type == "fail":
            self._report_aborted_read(log, send, by)
        elif self._indeterminate and log.only_send(name):
            self._confirm_sends(send.invoke)

    def _check_initial(self, log: Log) -> None:
        """Report a message that cannot have been in the log from the start, because it follows one that was sent."""
        if (
            log.last_initial is not None
            and log.first_sent is not None
            and log.last_initial[0] > log.first_sent
        ):
            self._report_unwritten(*log.last_initial[1:])
            log.last_initial = None

    def _report_unwritten(self, message: Message, by: Witness) -> None:
        text = f"{_describe_operation(by)} polled {_describe_message(message)}, which was never sent"
        self._report("unwritten-message", [by], text)

    def _report_aborted_read(self, log: Log, send: Send, seen: Witness) -> None:
        if log.only_send(identity(send.value)) is None:
            return
        done = send.done
        assert done is not None
        text = (
            f"{_describe_operation(seen)} polled message {_value(send.value)} of key {log.key}, although "
            f"the send by {who(done)} had failed at {moment(done)}"
        )
        self._report("G1a", [seen, Witness(send.invoke, done)], text)

    def _check_order(self, by: Witness, found: Sequence[Batch]) -> None:
        """Compare each send or poll with the process's previous one of its kind and key, in any operation."""
        process = by.done.process
        last = self._last.setdefault(process, {})
        if process in self._subscribed and by.invoke.f != "send":
            self._counts["polls_subscribed"] += 1
        for batch in found:
            name = batch.kind, batch.key
            before = last.get(name)
            offset = None if before is None else before.offset
            if batch.is_consecutive and offset is not None and batch.rows[0][0] == offset + 1:
                offset, value = batch.rows[-1]
                last[name] = Step(batch.kind, batch.key, offset, value, by)
                continue
            for offset, value in batch.rows:
                step = last[name] = Step(batch.kind, batch.key, offset, value, by)
                if before is not None and (before.offset is None or offset != before.offset + 1):
                    self._check_gap(before, step)
                before = step

    def _check_gap(self, before: Step, step: Step) -> None:
        """Check two consecutive messages of a process whose offsets are not known to be consecutive."""
        inside, first, then = before.by is step.by, before.offset, step.offset
        if not inside and step.kind == POLL and step.by.done.process in self._subscribed:
            return
        if first is not None and then is not None and then <= first:
            self._report_nonmonotonic(Pair("int-" if inside else "", before, step), first, then, self._report)
        elif first is None or then is None or inside or step.kind == POLL:
            self._pairs.append(Pair("int-" if inside else "", before, step))

    # --- checking -------------------------------------------------------------------------------------------

    def _report_nonmonotonic(self, pair: Pair, first: int, then: int, tell: Callable[..., None]) -> None:
        kind = pair.then.kind
        text = (
            f"{_describe_operation(pair.then.by)} {VERBS[kind]} "
            f"{_describe_message(pair.then)} at offset {then}, "
            f"after {_describe_message(pair.first)} at offset {first}"
            + (" in the same operation" if pair.prefix else f" by {_describe_operation(pair.first.by)}")
        )
        tell(f"{pair.prefix}nonmonotonic-{kind}", [pair.first.by, pair.then.by], text)

    def _run_final_checks(self, tell: Callable[..., None]) -> dict[str, int]:
        """Report the anomalies that show only once all polls are known. Return the number of cycles of each kind."""
        ordered = {key: sorted(log.at) for key, log in self._logs.items()}
        for pair in self._pairs:
            key = pair.then.key
            log = self._logs[key]
            first, then = (_offset(log, step) for step in (pair.first, pair.then))
            kind = pair.then.kind
            if first is None or then is None:
                continue
            if then <= first:
                self._report_nonmonotonic(pair, first, then, tell)
                continue
            skipped = log.between(ordered[key], first, then) if pair.prefix or kind == POLL else []
            if skipped:
                values = [_value(_value_at(log, offset)) for offset in skipped]
                text = (
                    f"{_describe_operation(pair.then.by)} {VERBS[kind]} {_describe_message(pair.then)} "
                    f"at offset {then} directly after offset {first}"
                    + ("" if pair.prefix else f" (its position at {moment(pair.first.by.done)})")
                    + f", skipping {english.count(len(skipped), 'message')}: {english.listing(values)}"
                )
                tell(f"{pair.prefix}{kind}-skip", [pair.first.by, pair.then.by], text)
        for log in self._logs.values():
            self._report_lost_writes(log, tell)
            self._report_undelivered(log, tell)
        cycles, counts = self._precedence.cycles(self._logs)
        for cycle in cycles:
            tell(cycle.name, cycle.by, cycle.text)
        return counts

    def _report_lost_writes(self, log: Log, tell: Callable[..., None]) -> None:
        if log.polled_to is None:
            return
        bound, by = log.polled_to
        for name, send in log.sends.items():
            if not (send.type == "ok" or send.confirmed) or name in log.polls or name not in log.offsets:
                continue
            offset = max(log.offsets[name])
            if offset <= bound:
                assert send.done is not None
                how = (
                    "The send was acknowledged"
                    if send.type == "ok"
                    else "The send must have succeeded, because another message of the same operation was polled"
                )
                text = (
                    f"message {_value(send.value)} of key {log.key} (offset {offset}, sent by "
                    f"{who(send.done)} at {moment(send.done)}) was never polled, although offset "
                    f"{bound} was polled by {_describe_operation(by)}. {how}"
                )
                tell("lost-write", [Witness(send.invoke, send.done), by], text)

    def _report_undelivered(self, log: Log, tell: Callable[..., None]) -> None:
        """Report the messages that the final polls did not deliver, unless they are all lost writes already."""
        lacking = self._delivery.undelivered(log)
        if lacking is None and self.option("quiet"):
            sends = _unseen(log)
            fate = "no poll returned them"
            polls = []
        elif lacking is not None:
            sends = lacking.sends
            fate = _describe_undelivered(lacking)
            polls = [lacking.poll]
        else:
            return
        if log.polled_to is not None and (lacking is None or lacking.by_all):
            passed = log.polled_to[0]
            sends = [send for send in sends if (at := log.offset(send.value)) is None or at > passed]
        if sends and (done := sends[0].done) is not None:
            text = (
                f"key {log.key}: the log acknowledged {english.count(len(sends), 'message')} "
                f"({english.listing([_value(send.value) for send in sends])}), the first to {who(done)} at "
                f"{moment(done)}, but {fate}. {WAIT_HINT if self._delivery.has_phases else ''}{UNSEEN_HINT}"
            )
            tell(UNSEEN, [Witness(sends[0].invoke, done), *polls], text)

    def _report_commit_anomaly(self, kind: str, by: Witness, text: str) -> None:
        self._report(kind, [by], f"{_describe_operation(by)} {text}")

    def _report_missed_commits(self, found: Findings, tolerated: dict[str, int]) -> int:
        """Report the reads that missed a commit, the gravest first. Return how many ``stale_commits`` excuses."""
        excused = 0
        for miss, fate in sorted(self._commits.fates(), key=lambda pair: pair[1].value):
            if LOST_COMMIT in self._allowed:
                tolerated[LOST_COMMIT] = tolerated.get(LOST_COMMIT, 0) + 1
            elif fate is not Fate.LOST and self.option("stale_commits"):
                excused += 1
            elif found.room(LOST_COMMIT):
                data = {"kind": STALE, "assumption": STALE_HINT} if fate is Fate.STALE else {}
                cited = [op.index for op in (*miss.commit, *miss.read)]
                found.keep(LOST_COMMIT, cited, f"{_describe_operation(miss.read)} {miss.text}", **data)
        return excused

    def _unsettled_commit(self) -> str:
        """Say which excused read may show a lost commit, because no final read follows it; "" if none does."""
        if LOST_COMMIT in self._allowed:
            return ""
        for miss, fate in self._commits.fates():
            if fate is Fate.UNSETTLED:
                return (
                    f"{_describe_operation(miss.read)} {miss.text}, and no final read shows whether that commit "
                    "was late or lost"
                )
        return ""

    def violated(self) -> bool:
        """Return whether a violation was found that no later op can undo."""
        may_miss = LOST_COMMIT in self._allowed or self.option("stale_commits")
        return super().violated() or (bool(self._commits.misses) and not may_miss)

    def _report(self, kind: str, by: list[Witness], text: str) -> None:
        self._record_anomaly(self.found, self._tolerated, kind, by, text)

    def _record_anomaly(
        self, found: Findings, tolerated: dict[str, int], kind: str, by: list[Witness], text: str
    ) -> None:
        if kind in self._allowed:
            tolerated[kind] = tolerated.get(kind, 0) + 1
        elif found.room(kind):
            found.keep(kind, [op.index for one in by for op in one], text)

    def result(self) -> Result:
        found, tolerated = self.found.copy(), dict(self._tolerated)
        cycles = self._run_final_checks(
            lambda kind, by, text: self._record_anomaly(found, tolerated, kind, by, text)
        )
        stale = self._report_missed_commits(found, tolerated)
        unseen = {key: count for key, log in self._logs.items() if (count := len(_unseen(log)))}
        unchecked = 0 if found.counts or tolerated.keys() & {UNSEEN, "lost-write"} else sum(unseen.values())
        coverage = {
            "keys": len(self._logs),
            **self._counts,
            **self._commits.counts,
            "unseen": sum(unseen.values()),
            "unseen_by_key": dict(sorted(unseen.items())[:20]),
            "tolerated": dict(sorted(tolerated.items())),
            "cycles": cycles,
        }
        unknown = next(filter(None, map(_ambiguity, self._logs.values())), "") or self._unsettled_commit()
        if not self._counts["messages_polled"]:
            unknown = "no message was polled"
        result = conclude(self.name, self.anomalies, found, coverage, unknown)
        allowed = (
            Tolerated(
                kind.name, tolerated[kind.name], kind.meaning, {"allow": sorted(self._allowed - {kind.name})}
            )
            for kind in self.anomalies.types
            if kind.name in tolerated
        )
        what = "an acknowledged message was never polled, but no consumer polled to the end of its log"
        never_polled = Tolerated("never-polled", 0 if unknown else unchecked, what, {"quiet": True})
        what = "reads of committed offsets were out of date"
        stale_reads = Tolerated(STALE, stale, what, {"stale_commits": False}, "consistency=linearizable")
        return tolerating(result, *allowed, never_polled, stale_reads)

    def guarantee_for(self, options: Mapping[str, Any]) -> str:
        """Return the guarantee, with what ``stale_commits`` and ``allow`` exempt besides the default."""
        allowed = [kind for kind in option_value(self, options, "allow") if kind != "int-send-skip"]
        sentences = [self.guarantee]
        if option_value(self, options, "stale_commits"):
            sentences.append("Reads of committed offsets may be stale before the final ones.")
        if allowed:
            sentences.append(f"Not required: the absence of {', '.join(allowed)}.")
        return " ".join(sentences)


def _ambiguity(log: Log) -> str:
    """Say why the messages of a log cannot be told apart; empty if they can."""
    for name, repeats in log.repeats.items():
        send = log.sends[name]
        if repeats and (len(log.offsets.get(name, ())) > 1 or (send.type != "ok" and name not in log.polls)):
            return (
                f"message {_value(send.value)} of key {log.key} was sent more than once, so a lost copy could go "
                "unnoticed; the messages of each key must be unique"
            )
    return ""


def _unseen(log: Log) -> list[Send]:
    """Return the acknowledged sends whose messages no poll has returned."""
    return [send for name, send in log.sends.items() if send.type == "ok" and name not in log.polls]


def _describe_undelivered(lacking: Undelivered) -> str:
    fate = "no poll returned them" if lacking.by_all else "only other consumers received them"
    return f"{fate}. The final poll by {_describe_operation(lacking.poll)} found nothing more"


def _offset(log: Log, message: Message) -> int | None:
    if message.offset is None and log.only_send(identity(message.value)):
        return log.offset(message.value)
    return message.offset


def _value_at(log: Log, offset: int) -> Any:
    name = next(iter(log.at[offset]))
    return log.sends[name].value if name in log.sends else name


def _value(value: Any) -> str:
    return value.decode() if isinstance(value, bytes) else canonical(value).decode()


def _describe_message(message: Message) -> str:
    return f"message {_value(message.value)} of key {message.key}"


def _describe_operation(by: Witness) -> str:
    return f"{who(by.done)} at {moment(by.done)}"
