"""The ``Model`` class and the register models.

A model has a name, a hashable initial state and a function ``step(state, f, invoked, completed, known)`` that returns
the next state; checkers/models/__init__.py has an example. The argument ``invoked`` and the result ``completed`` are
made hashable by ``freeze``. If the outcome is unknown, ``known`` is false, ``completed`` is None, and any result is
acceptable.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from enum import Enum, IntEnum
from typing import Any, Final, Literal

from checkers.models.outlines import OUTLINES, STATE, Fact, Outline, Reads, Writes, one_cell


class ModelError(ValueError):
    """The history has an operation or a value that the model does not know. The message is one line."""


class _Sign(Enum):
    INCONSISTENT = "inconsistent"
    ANY = "any"
    KEEP = "keep"

    def __repr__(self) -> str:
        return self.name


INCONSISTENT: Final[Literal[_Sign.INCONSISTENT]] = _Sign.INCONSISTENT
"""The return value of a step if the operation cannot have had that answer in this state."""
ANY: Final[Literal[_Sign.ANY]] = _Sign.ANY
"""An effect that needs no particular state."""
KEEP: Final[Literal[_Sign.KEEP]] = _Sign.KEEP
"""An effect that leaves the state as it is."""

Step = Callable[[Any, str, Any, Any, bool], Any]


class Role(IntEnum):
    """The kind of a register operation, which determines the value that it expects and the value that it writes."""

    OTHER = 0
    """no role: only the model's step knows the effect"""
    READ = 1
    """needs the register to have the value that it returned"""
    WRITE = 2
    """leaves the requested value in the register"""
    CAS = 3
    """requests [from, to]: needs the state ``from``, leaves the state ``to``"""
    DELETE = 4
    """leaves the initial value in the register"""
    MISMATCH = 5
    """requested [from, to], and was told that the state is not ``from``"""


@dataclass(frozen=True, slots=True)
class Model:
    """A sequential specification of an object: an initial state and a transition function, ``step``.

    - ``reads``: the operations that never change the state.
    - ``roles``: for registers, whether each operation is a read, a write, a cas and so on. The specialized register
      algorithms handle only operations with a role.
    - ``engines``: the checking algorithms to try, in order (checkers/linearizability/engines.py).
    - ``refusals``: operation -> the name under which ``step`` receives it if its precondition failed. For example, a
      ``cas`` that found another value reveals something about the state, so it is passed as ``refused cas``.
      Operations that failed for other reasons are dropped.
    - ``owned``: whether ``step`` receives (process, argument) instead of just the argument.
    - ``puts``: blind writes, whose results reveal nothing about the state. If only these succeeded, nothing was
      checked.
    - ``functions``: the names of all its operations, if they are known.
    """

    name: str
    initial: Any
    step: Step
    reads: frozenset[str] = frozenset()
    roles: Mapping[str, Role] | None = None
    engines: tuple[str, ...] = ("table",)
    refusals: Mapping[str, str] | None = None
    owned: bool = False
    puts: frozenset[str] = frozenset()
    functions: frozenset[str] = frozenset()

    def known(self) -> list[str]:
        """Return the operations that clients can invoke on a register model; empty for other models."""
        return [f for f, role in (self.roles or {}).items() if role != Role.MISMATCH]


def unknown_operation(model: str, f: str, known: Iterable[str]) -> ModelError:
    """Build the error for an operation that a model does not know."""
    return ModelError(
        f"the model {model} has no operation {f!r} (supported: {', '.join(known)}); use the `names` option to "
        "rename it"
    )


_MISMATCH_CODES = frozenset({22})
"""Maelstrom's precondition-failed"""


def is_mismatch(error: Any) -> bool:
    """Return whether an error has Maelstrom's code for a failed precondition, or the word "precondition"."""
    if isinstance(error, list) and error:
        error = error[0] if type(error[0]) is int else " ".join(map(str, error))
    if isinstance(error, dict):
        error = error.get("code", str(error))
    if type(error) is int:
        return error in _MISMATCH_CODES
    return isinstance(error, str) and "precondition" in error


_FROZEN = frozenset({int, str, type(None)})
"""most values have one of these types, and need no change"""


def freeze(value: Any) -> Any:
    """Convert a JSON value to a hashable form that preserves JSON equality, so True and 1 stay distinct."""
    if type(value) in _FROZEN:
        return value
    if isinstance(value, bool):
        return ("bool", value)
    if isinstance(value, (list, tuple)):
        return tuple([freeze(item) for item in value])
    if isinstance(value, dict):
        return ("object", tuple(sorted((str(name), freeze(item)) for name, item in value.items())))
    return value


def thaw(frozen: Any) -> Any:
    """Reverse ``freeze``: convert a value or model state to JSON, with sets as lists and named tuples as maps."""
    if isinstance(frozen, frozenset):
        return sorted((thaw(item) for item in frozen), key=repr)
    if not isinstance(frozen, tuple):
        return frozen
    if hasattr(frozen, "_asdict"):
        return {name: thaw(item) for name, item in frozen._asdict().items()}
    if len(frozen) == 2 and frozen[0] == "bool" and isinstance(frozen[1], bool):
        return frozen[1]
    if len(frozen) == 2 and frozen[0] == "object":
        return {name: thaw(item) for name, item in frozen[1]}
    return [thaw(item) for item in frozen]


def effect(model: Model, f: str, invoked: Any, completed: Any) -> tuple[Any, Any]:
    """Return (expected value, written value) for a register operation.

    The first is ANY if there is no precondition; the second is KEEP if nothing is written. Raises ModelError for an
    unknown operation or a malformed compare-and-set.
    """
    role = (model.roles or {}).get(f, Role.OTHER)
    if role == Role.READ:
        return completed, KEEP
    if role == Role.WRITE:
        return ANY, invoked
    if role == Role.DELETE:
        return ANY, freeze(model.initial)
    if role == Role.OTHER:
        raise unknown_operation(model.name, f, model.known())
    if not isinstance(invoked, tuple) or len(invoked) != 2:
        raise ModelError(f"the value of a cas must be [from, to], got {thaw(invoked)!r}")
    return invoked if role == Role.CAS else (ANY, KEEP)


def register_facts(model: Model, f: str, invoked: Any, completed: Any) -> Iterator[Fact]:
    """Outline an operation that has a role. Raises ModelError."""
    need, put = effect(model, f, invoked, completed)
    if need is not ANY:
        yield Reads(STATE, (need,))
    if put is not KEEP:
        yield Writes(STATE, put)


_ENGINES = ("zones", "search")
REFUSED_CAS = "refused cas"
"""A model's ``step`` receives a compare-and-set under this name if it found another value."""


def with_strict_cas(model: Model) -> Model:
    """Make a register model check that each failed comparison found another value. Leave other models alone."""
    if model.refusals or model.roles is None or model.roles.get("cas") != Role.CAS:
        return model

    def step(state: Any, f: str, invoked: Any, completed: Any, known: bool) -> Any:
        if f == REFUSED_CAS:
            return INCONSISTENT if invoked[0] == state else state
        return model.step(state, f, invoked, completed, known)

    if (outline := OUTLINES.get(model.step)) is not None:
        OUTLINES[step] = outline._replace(
            of=lambda f, *more: () if f == REFUSED_CAS else outline.of(f, *more)
        )
    return replace(
        model,
        step=step,
        reads=model.reads | {REFUSED_CAS},
        roles={**model.roles, REFUSED_CAS: Role.MISMATCH},
        refusals={"cas": REFUSED_CAS},
    )


def register_model(
    name: str,
    roles: Mapping[str, Role],
    *,
    initial: Any = None,
    engines: tuple[str, ...] = _ENGINES,
    refusals: Mapping[str, str] | None = None,
) -> Model:
    """Build a register model. ``roles`` says which operation names are reads, writes, compare-and-sets and so on."""

    def step(state: Any, f: str, invoked: Any, completed: Any, known: bool) -> Any:
        need, put = effect(model, f, invoked, completed)
        role = roles[f]
        if role == Role.READ and not known:
            return state
        if role == Role.MISMATCH:
            return INCONSISTENT if invoked[0] == state else state
        if need is not ANY and need != state:
            return INCONSISTENT
        return state if put is KEEP else put

    reads = frozenset(f for f, role in roles.items() if role in (Role.READ, Role.MISMATCH))
    puts = frozenset(f for f, role in roles.items() if role == Role.WRITE)
    model = Model(name, initial, step, reads, roles, engines, refusals, puts=puts, functions=frozenset(roles))
    stepless = replace(model, step=lambda *_: INCONSISTENT)  # an outline must not keep its step alive
    OUTLINES[step] = Outline(lambda f, asked, got, _: register_facts(stepless, f, asked, got), one_cell)
    return model


REGISTER = register_model("register", {"read": Role.READ, "write": Role.WRITE})
CAS_REGISTER = register_model("cas-register", {"read": Role.READ, "write": Role.WRITE, "cas": Role.CAS})
CAS_REGISTER_STRICT = register_model(
    "cas-register-strict",
    {**(CAS_REGISTER.roles or {}), REFUSED_CAS: Role.MISMATCH},
    engines=(*_ENGINES, "table"),
    refusals={"cas": REFUSED_CAS},
)

REGISTERS: dict[str, Model] = {model.name: model for model in (REGISTER, CAS_REGISTER, CAS_REGISTER_STRICT)}
