"""Results of tasks that arrive after another worker has finished the task."""

from __future__ import annotations

import msgspec

from checkers.history import Op
from workloads.generators import Context, Emission, Gen

FEW_CLIENTS = 3
"""With more clients, the tasks of stalled workers are finished by others often enough."""
REMEMBERED = 32


class DelayedResults(msgspec.Struct, frozen=True):
    """Runs ``gen``. With few clients, a worker that abandoned a task sends ``done`` after its successor has.

    That request takes the place of its client's next claim.
    """

    gen: Gen
    unanswered: tuple[Op, ...] = ()
    """the claims whose workers have sent nothing since"""
    due: tuple[Op, ...] = ()
    """those of them whose tasks are done"""

    def op(self, ctx: Context) -> Emission:
        answer = self.gen.op(ctx)
        if answer is None:
            return None
        op, after = answer
        if isinstance(op, Op) and op.f == "claim":
            claim = next((claim for claim in self.due if claim.process == op.process), None)
            if claim is not None:
                token = {"token": claim.value["token"]}
                return msgspec.structs.replace(op, f="done", key=claim.value["name"], value=token), self
        return op, DelayedResults(after, self.unanswered, self.due)

    def update(self, ctx: Context, op: Op) -> Gen:
        gen = self.gen.update(ctx, op)
        if len(ctx.threads) > FEW_CLIENTS:
            return gen
        unanswered = tuple(claim for claim in self.unanswered if not _follows(op, claim))
        due = tuple(claim for claim in self.due if not _follows(op, claim))
        if op.type == "ok" and op.f == "claim" and op.value is not None:
            unanswered = (*unanswered, op)
        elif op.type == "ok" and op.f == "done":
            due += tuple(claim for claim in unanswered if claim.value["name"] == op.key)
        return DelayedResults(gen, unanswered[-REMEMBERED:], due[-REMEMBERED:])


def _follows(op: Op, claim: Op) -> bool:
    """Return whether a request carries the task and the token of ``claim``."""
    return bool(op.key == claim.value["name"] and (op.value or {}).get("token") == claim.value["token"])
