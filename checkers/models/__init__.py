"""Sequential specifications: how one object answers operations that come one after another.

A model consists of a name, an initial state and a step function. For example::

    from checkers.models import INCONSISTENT, Model, ModelError

    def step(state, f, invoked, completed, known):
        if f == "add":
            return state | {invoked}
        if f == "contains":
            return state if not known or completed == ("bool", invoked in state) else INCONSISTENT
        raise ModelError(f"a set has no operation {f!r}")

    MODEL = Model("my-set", frozenset(), step, reads=frozenset({"contains"}))

To use it, run ``splitbrain check history.jsonl --model ./mymodel.py:MODEL``, or ``check(history, model=MODEL)``.
"""

from __future__ import annotations

from checkers.models.containers import FIFO_QUEUE, PRIORITY_QUEUE, STACK, UNORDERED_QUEUE
from checkers.models.locks import (
    FENCED_MUTEX,
    MUTEX,
    OWNER_AWARE_MUTEX,
    REENTRANT_FENCED_MUTEX,
    REENTRANT_MUTEX,
    semaphore,
)
from checkers.models.model import (
    ANY,
    CAS_REGISTER,
    CAS_REGISTER_STRICT,
    INCONSISTENT,
    KEEP,
    REGISTER,
    Model,
    ModelError,
    Role,
    effect,
    freeze,
    is_mismatch,
    register_model,
    thaw,
)
from checkers.models.values import (
    APPEND_KV,
    APPEND_LIST,
    COUNTER,
    KV,
    MULTI_REGISTER,
    SET,
    VERSIONED_REGISTER,
    beginning,
    kv,
    multi_register,
)

__all__ = [
    "ANY",
    "CAS_REGISTER",
    "CAS_REGISTER_STRICT",
    "INCONSISTENT",
    "KEEP",
    "MODELS",
    "REGISTER",
    "Model",
    "ModelError",
    "Role",
    "beginning",
    "effect",
    "freeze",
    "is_mismatch",
    "kv",
    "multi_register",
    "register_model",
    "semaphore",
    "thaw",
]

MODELS: dict[str, Model] = {
    model.name: model
    for model in (
        REGISTER,
        CAS_REGISTER,
        CAS_REGISTER_STRICT,
        VERSIONED_REGISTER,
        MULTI_REGISTER,
        KV,
        APPEND_KV,
        APPEND_LIST,
        COUNTER,
        SET,
        FIFO_QUEUE,
        UNORDERED_QUEUE,
        PRIORITY_QUEUE,
        STACK,
        MUTEX,
        OWNER_AWARE_MUTEX,
        REENTRANT_MUTEX,
        FENCED_MUTEX,
        REENTRANT_FENCED_MUTEX,
    )
}
