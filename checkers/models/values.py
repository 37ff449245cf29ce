"""Sequential models of a key-value entry, a versioned register, a multi-register, a list, a counter and a set."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any, NamedTuple

from checkers.models.model import INCONSISTENT, REGISTERS, Model, ModelError, Role, freeze, register_model
from checkers.models.tabled import shown, tabled

# --- one key of a key-value store


def _get(state: Any, _invoked: Any, completed: Any, known: bool) -> Any:
    return state if not known or completed == state else INCONSISTENT


def _put(_state: Any, invoked: Any, _completed: Any, _known: bool) -> Any:
    return invoked


def _cas(state: Any, invoked: Any, _completed: Any, _known: bool) -> Any:
    if not isinstance(invoked, tuple) or len(invoked) != 2:
        raise ModelError(f"the value of a cas must be [from, to], got {shown(invoked)}")
    return invoked[1] if invoked[0] == state else INCONSISTENT


def _append(state: Any, invoked: Any, _completed: Any, _known: bool) -> Any:
    if isinstance(state, str) or (state is None and isinstance(invoked, str)):
        if not isinstance(invoked, str):
            raise ModelError(f"only a string can be appended to a string, got {shown(invoked)}")
        return (state or "") + invoked
    if state is None or isinstance(state, tuple):
        return (*(state or ()), invoked)
    raise ModelError(
        f"cannot append {shown(invoked)}: expected the current value to be a string, a list or nil, got "
        f"{shown(state)}"
    )


def kv(name: str, initial: Any) -> Model:
    """Build a model of one key in a key-value store, with get, put, cas [from, to], append, delete and contains.

    ``initial`` is the value of an absent key. Appending concatenates strings. Appending to an absent key creates a
    string if the argument is a string, and a list otherwise.
    """
    absent = freeze(initial)

    def contains(state: Any, _invoked: Any, completed: Any, known: bool) -> Any:
        return state if not known or completed == freeze(state != absent) else INCONSISTENT

    roles = {
        "get": Role.READ,
        "put": Role.WRITE,
        "cas": Role.CAS,
        "delete": Role.DELETE,
        "append": Role.OTHER,
        "contains": Role.OTHER,
    }
    functions = {
        "get": _get,
        "put": _put,
        "cas": _cas,
        "delete": lambda *_: absent,
        "append": _append,
        "contains": contains,
    }
    engines = ("zones", "append", "search", "table")
    puts = ("put", "append", "delete")
    return tabled(name, absent, functions, reads=("get", "contains"), roles=roles, engines=engines, puts=puts)


KV = kv("kv", None)
APPEND_KV = kv("append-kv", "")


# --- a register that counts its versions


class Versioned(NamedTuple):
    """The state of a versioned register. ``version`` is the number of writes so far."""

    version: int
    value: Any


def _versioned(value: Any) -> tuple[Any, Any]:
    if not isinstance(value, tuple) or len(value) != 2:
        raise ModelError(f"the value of a versioned register must be [version, value], got {shown(value)}")
    return value


def _put_version(state: Versioned, value: Any, completed: Any, known: bool) -> Any:
    reported = _versioned(completed)[0] if known else None
    return Versioned(state.version + 1, value) if reported in (None, state.version + 1) else INCONSISTENT


def _write_version(state: Versioned, invoked: Any, completed: Any, known: bool) -> Any:
    value = _versioned(invoked)[1]
    if known and _versioned(completed)[1] not in (None, value):
        return INCONSISTENT
    return _put_version(state, value, completed, known)


def _cas_version(state: Versioned, invoked: Any, completed: Any, known: bool) -> Any:
    value = _cas(state.value, _versioned(invoked)[1], None, known)
    return value if value is INCONSISTENT else _put_version(state, value, completed, known)


def _read_version(state: Versioned, _invoked: Any, completed: Any, known: bool) -> Any:
    if not known:
        return state
    version, value = _versioned(completed)
    reported = 0 if (version, value) == (None, None) else version
    return state if value == state.value and reported in (None, state.version) else INCONSISTENT


VERSIONED_REGISTER = tabled(
    "versioned-register",
    Versioned(0, None),
    {"read": _read_version, "write": _write_version, "cas": _cas_version},
    reads=("read",),
)
"""Values are [version, value], with versions counted as in etcd: the first write returns 1, the next 2.

If the version is nil, it is unknown. Requests do not know it: a write of 3 has the value [nil 3], and a cas from 3 to
4 has the value [nil [3 4]]. A read before any write returns [nil nil].
"""


# --- several registers, read and written together


def multi_register(
    initial: Mapping[Any, Any] | None = None, name: str = "multi-register", *, default: Any = None
) -> Model:
    """Build a model of several registers that one operation reads and writes together.

    An operation's value is a list of [f, register, value], where f is read or write. ``initial`` maps registers to
    their initial values, as in Knossos; unlisted registers start as ``default``. If ``initial`` is None, the initial
    values are unknown, and the first read of an unwritten register determines its value.
    """
    start = None if initial is None else frozenset((freeze(k), freeze(v)) for k, v in initial.items())

    def transact(state: Any, invoked: Any, completed: Any, known: bool) -> Any:
        registers = dict(state)
        requested, answered = _micro_ops(invoked), _micro_ops(completed if known else invoked)
        if len(requested) != len(answered) or any(
            a[:2] != b[:2] for a, b in zip(requested, answered, strict=False)
        ):
            raise ModelError(
                f"the response {shown(completed)} does not match the request {shown(invoked)}: the operations "
                "or registers differ"
            )
        for f, register, value in answered:
            if f == "write":
                registers[register] = value
            elif not known:
                continue
            elif register not in registers and start is None:
                registers[register] = value
            elif registers.get(register, default) != value:
                return INCONSISTENT
        return frozenset(registers.items())

    functions = dict.fromkeys(("txn", "read", "write"), transact)
    return tabled(name, start or frozenset(), functions, puts=functions)


_MICRO = {"read": "read", "write": "write", "r": "read", "w": "write"}


def _micro_ops(value: Any) -> list[tuple[str, Any, Any]]:
    if not isinstance(value, tuple):
        raise ModelError(
            f"the value of a transaction must be a list of [f, register, value], got {shown(value)}"
        )
    found = []
    for part in value:
        if not isinstance(part, tuple) or len(part) != 3 or part[0] not in _MICRO:
            raise ModelError(
                f"each part of a transaction must be [read or write, register, value], got {shown(part)}"
            )
        found.append((_MICRO[part[0]], part[1], part[2]))
    return found


MULTI_REGISTER = multi_register()


def beginning(model: Model, initial: Any) -> Model:
    """Return a built-in register or counter that starts at ``initial``, an integer or string. Raises ModelError."""
    if model is COUNTER:
        if type(initial) is not int:
            raise ModelError(f"option `initial`: expected an integer, got {initial!r:.40}")
        # The fast algorithm computes with 64 bits.
        return replace(model, initial=initial, engines=model.engines if abs(initial) < 2**62 else ("table",))
    if type(initial) not in (int, str):
        raise ModelError(f"option `initial`: expected an integer or a string, got {initial!r:.40}")
    if model is MULTI_REGISTER:
        return multi_register({}, default=initial)
    if model is VERSIONED_REGISTER:
        return replace(model, initial=Versioned(0, initial))
    if model is KV:
        # Role.DELETE means "reset to the initial value". Here a delete must leave nil, so it cannot have that role.
        roles = {**(KV.roles or {}), "delete": Role.OTHER}
        return replace(KV, initial=initial, roles=roles, engines=("zones", "search", "table"))
    if REGISTERS.get(model.name) is not model or model.roles is None:
        names = ", ".join((*REGISTERS, VERSIONED_REGISTER.name, MULTI_REGISTER.name, KV.name, COUNTER.name))
        raise ModelError(
            f"the `initial` option applies only to {names}; the initial state of {model.name} is fixed"
        )
    return register_model(
        model.name, model.roles, initial=initial, engines=model.engines, refusals=model.refusals
    )


# --- append-only list


def _append_to_list(state: Any, invoked: Any, _completed: Any, _known: bool) -> Any:
    return (*state, invoked)


def _read_list(state: Any, _invoked: Any, completed: Any, known: bool) -> Any:
    if not known:
        return state
    if completed is not None and not isinstance(completed, tuple):
        raise ModelError(f"a read of a list must return a list, got {shown(completed)}")
    return state if (completed or ()) == state else INCONSISTENT


APPEND_LIST = tabled(
    "append-list",
    (),
    {"append": _append_to_list, "read": _read_list},
    reads=("read",),
    engines=("append", "table"),
    puts=("append",),
)
"""append adds an element at the end; read returns the whole list (nil: the empty one)"""


# --- counter


def _amount(invoked: Any, sign: int) -> int | float:
    if invoked is None:
        return sign
    if not isinstance(invoked, (int, float)):
        raise ModelError(f"the amount added to a counter must be a number, got {shown(invoked)}")
    return sign * invoked


def _add(state: Any, invoked: Any, _completed: Any, _known: bool) -> Any:
    return state + _amount(invoked, 1)


def _subtract(state: Any, invoked: Any, _completed: Any, _known: bool) -> Any:
    return state + _amount(invoked, -1)


def _read_counter(state: Any, invoked: Any, completed: Any, known: bool) -> Any:
    return _get(state, invoked, 0 if completed is None else completed, known)


COUNTER = tabled(
    "counter",
    0,
    {"add": _add, "inc": _add, "dec": _subtract, "read": _read_counter},
    reads=("read",),
    engines=("counter", "table"),
    puts=("add", "inc", "dec"),
)
"""a counter that starts at 0; add, inc and dec change it by their value, or by 1 without one; null is read as 0"""


# --- a set


def _changes(completed: Any, invoked: Any, change: bool) -> bool:
    """Return whether the result of an add or remove agrees with ``change``, which says whether the set changed.

    Only a boolean result that is not an echo of the argument is checked.
    """
    says = isinstance(completed, tuple) and completed[:1] == ("bool",) and completed != invoked
    return not says or completed[1] == change


def _add_element(state: Any, invoked: Any, completed: Any, _known: bool) -> Any:
    return state | {invoked} if _changes(completed, invoked, invoked not in state) else INCONSISTENT


def _remove_element(state: Any, invoked: Any, completed: Any, _known: bool) -> Any:
    return state - {invoked} if _changes(completed, invoked, invoked in state) else INCONSISTENT


def _contains(state: Any, invoked: Any, completed: Any, known: bool) -> Any:
    if not known:
        return state
    if isinstance(completed, tuple) and len(completed) == 2 and completed[0] == invoked and invoked != "bool":
        completed = completed[1]  # the response may repeat the element: [element, true]
    if completed not in (("bool", True), ("bool", False)):
        raise ModelError(
            f"the operation contains({shown(invoked)}) must return true or false, got {shown(completed)}"
        )
    return state if completed[1] == (invoked in state) else INCONSISTENT


def _read_set(state: Any, _invoked: Any, completed: Any, known: bool) -> Any:
    if not known:
        return state
    if completed is not None and not isinstance(completed, tuple):
        raise ModelError(f"a read of a set must return a list, got {shown(completed)}")
    return state if frozenset(completed or ()) == state else INCONSISTENT


SET = tabled(
    "set",
    frozenset(),
    {"add": _add_element, "remove": _remove_element, "contains": _contains, "read": _read_set},
    reads=("contains", "read"),
    engines=("set", "table"),
    puts=("add", "remove"),
)
"""add and remove may answer true or false: whether the set changed; read returns all elements"""
