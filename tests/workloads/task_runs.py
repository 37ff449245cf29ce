"""Runs and checks the tasks workload."""

from __future__ import annotations

import itertools
from contextlib import suppress
from typing import Any

from msgspec import structs

from checkers.coordination.tasks import Tasks
from checkers.history import Op
from checkers.record import Record
from checkers.result import Result
from tests.sample_size import sized
from tests.workloads.board import Board
from tests.workloads.drive import drive
from tests.workloads.runs import run
from workloads.generators import concat, limit, nemesis, one, stagger, then
from workloads.port import CallError, CallTimeoutError
from workloads.tasks import WORKLOAD

MS = 1_000_000
REQUESTS = sized(1500, 3000)


def judged(
    board: Board, seed: int = 1, unanswered: int = 0, options: Any = None, requests: int = REQUESTS
) -> tuple[list[Op], Result]:
    """Run the workload and judge it.

    One in ``unanswered`` requests gets no answer. Half of these are carried out at once, half some time later.
    """
    numbers, delayed = itertools.count(1), []

    def oracle(op: Op) -> tuple[int, str, Any]:
        board.now = op.time

        async def call(node: str, body: Any) -> Any:
            del node
            number = next(numbers)
            if delayed and number % 20 == 0:
                with suppress(CallError):
                    board.answer(delayed.pop(0))
            if not unanswered or number % unanswered or body["type"] == "tasks":
                return board.answer(body)
            delayed.append(body)
            if number % (2 * unanswered):
                with suppress(CallError):
                    board.answer(delayed.pop())
            raise CallTimeoutError("no answer in time")

        try:
            done = run(WORKLOAD.client().invoke(op, "n1", call))
        except CallError:
            return MS, "fail", op.value
        except CallTimeoutError:
            return MS, "info", op.value
        return MS, done.type, done.value

    main = limit(requests, stagger(5 * MS, WORKLOAD.generator(options or {})))
    phase = nemesis(one("phase", None, {"name": "final"}))
    history = drive(
        then(main, concat(phase, WORKLOAD.final(options or {}))),
        oracle,
        threads=10,
        seed=seed,
        ops_max=100_000,
    )
    history = [structs.replace(op, index=i) for i, op in enumerate(history)]
    return history, Tasks().check(Record(history))
