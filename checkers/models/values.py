"""Sequential models of a key-value entry, a versioned register, a multi-register, a list, a counter and a set."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import replace
from math import inf
from typing import Any, NamedTuple

from checkers.models.model import INCONSISTENT, REGISTERS, Model, ModelError, Role, freeze, register_model
from checkers.models.outlines import (
    SOME_VALUE,
    STATE,
    Adds,
    Fact,
    Outline,
    Reads,
    ReadsAll,
    Rises,
    Sees,
    Writes,
)
from checkers.models.tabled import shown, tabled

LENGTH, CHARACTERS, VERSION = ("the length",), ("the number of characters",), ("the version",)
COPIES, PRESENCE = "the number of copies of", "the presence of"


def _parts(value: Any) -> Iterator[tuple[Any, int]]:
    """Yield the amounts that describe a string or a list: its length, and how often it has each item."""
    items = value if isinstance(value, (str, tuple)) else ()
    yield CHARACTERS if isinstance(value, str) else LENGTH, len(items)
    yield from (((COPIES, item), count) for item, count in Counter(items).items())


def _grows(value: Any) -> list[Fact]:
    return [Adds(name, count) for name, count in _parts(value)]


# --- one key of a key-value store


def _get(state: Any, _invoked: Any, completed: Any, known: bool) -> Any:
    return state if not known or completed == state else INCONSISTENT


def _put(_state: Any, invoked: Any, _completed: Any, _known: bool) -> Any:
    return invoked


def _pair(invoked: Any) -> tuple[Any, Any]:
    if not isinstance(invoked, tuple) or len(invoked) != 2:
        raise ModelError(f"the value of a cas must be [from, to], got {shown(invoked)}")
    return invoked


def _cas(state: Any, invoked: Any, _completed: Any, _known: bool) -> Any:
    expected, new = _pair(invoked)
    return new if expected == state else INCONSISTENT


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


def _kv_facts(absent: Any, f: str, invoked: Any, completed: Any) -> Iterator[Fact]:
    if f == "get":
        yield Reads(STATE, (completed,))
        for name, count in _parts(completed):
            yield Sees(name, count, count if name in (LENGTH, CHARACTERS) else inf)
    elif f == "contains":
        yield from [Reads(STATE, (absent,))] if completed == freeze(False) else ()
    elif f == "append":
        # A string adds its characters to a string, and itself to a list.
        yield from (Writes(STATE, SOME_VALUE), *_grows((invoked,)))
        yield from _grows(invoked) if isinstance(invoked, str) else ()
    else:
        if f == "cas":
            expected, invoked = _pair(invoked)
            yield Reads(STATE, (expected,))
        value = absent if f == "delete" else invoked
        yield from (Writes(STATE, value), *_grows(value))
        yield from (Adds(name, -inf, is_certain=False) for name in (LENGTH, CHARACTERS))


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
    outline = Outline(
        lambda f, invoked, completed, _: _kv_facts(absent, f, invoked, completed),
        lambda state: [Writes(STATE, state), *_grows(state)],
    )
    reads = ("get", "contains")
    return tabled(
        name, absent, functions, reads=reads, roles=roles, engines=engines, puts=puts, outline=outline
    )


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


def _versioned_facts(f: str, invoked: Any, completed: Any, known: bool) -> Iterator[Fact]:
    version, result = _versioned(completed) if known else (None, None)
    if type(version) is int:
        yield from (Sees(VERSION, version, version), Rises(VERSION, version, is_new=f != "read"))
    if f == "read":
        yield Reads(STATE, (result,))
        return
    value = _versioned(invoked)[1]
    if f == "cas":
        expected, value = _pair(value)
        yield Reads(STATE, (expected,))
    yield from (Writes(STATE, value), Adds(VERSION, 1))


VERSIONED_REGISTER = tabled(
    "versioned-register",
    Versioned(0, None),
    {"read": _read_version, "write": _write_version, "cas": _cas_version},
    reads=("read",),
    outline=Outline(
        _versioned_facts, lambda state: [Writes(STATE, state.value), Adds(VERSION, state.version)]
    ),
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
    outline = Outline(
        _transaction_facts,
        lambda state: [Writes(("register", register), value) for register, value in state],
        SOME_VALUE if start is None else default,
    )
    return tabled(name, start or frozenset(), functions, puts=functions, outline=outline)


def _transaction_facts(_f: str, invoked: Any, completed: Any, known: bool) -> Iterator[Fact]:
    written: dict[Any, Any] = {}
    for f, register, value in _micro_ops(completed if known else invoked):
        if f == "write":
            written[register] = value
        elif register not in written:
            yield Reads(("register", register), (value,))
        elif value != written[register]:
            yield Reads(("after its own write, register", register), ())
    yield from (Writes(("register", register), value) for register, value in written.items())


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


def _list_facts(f: str, invoked: Any, completed: Any, _known: bool) -> list[Fact]:
    return _grows((invoked,)) if f == "append" else [Sees(name, n, n) for name, n in _parts(completed)]


APPEND_LIST = tabled(
    "append-list",
    (),
    {"append": _append_to_list, "read": _read_list},
    reads=("read",),
    engines=("append", "table"),
    puts=("append",),
    outline=Outline(_list_facts, _grows),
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


def _counter_facts(f: str, invoked: Any, completed: Any, _known: bool) -> list[Fact]:
    if f == "read":
        total = 0 if completed is None else completed
        return [Sees(STATE, total, total)] if isinstance(total, (int, float)) else [Reads(STATE, (total,))]
    amount = _amount(invoked, -1 if f == "dec" else 1)
    if isinstance(amount, float):  # how a sum is rounded depends on the order
        return [Adds(STATE, inf, is_certain=False), Adds(STATE, -inf, is_certain=False)]
    return [Adds(STATE, amount)]


COUNTER = tabled(
    "counter",
    0,
    {"add": _add, "inc": _add, "dec": _subtract, "read": _read_counter},
    reads=("read",),
    engines=("counter", "table"),
    puts=("add", "inc", "dec"),
    outline=Outline(_counter_facts, lambda total: [Adds(STATE, total)]),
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


def _set_facts(f: str, invoked: Any, completed: Any, known: bool) -> Iterator[Fact]:
    if f == "read":
        yield ReadsAll([(PRESENCE, one) for one in (completed if isinstance(completed, tuple) else ())])
        return
    step = {"add": _add_element, "remove": _remove_element}.get(f, _contains)
    states = {False: frozenset(), True: frozenset({invoked})}
    fitting = [
        was for was, state in states.items() if step(state, invoked, completed, known) is not INCONSISTENT
    ]
    if len(fitting) == 1:
        yield Reads((PRESENCE, invoked), (*fitting,))
    if f != "contains":
        yield Writes((PRESENCE, invoked), f == "add")


SET = tabled(
    "set",
    frozenset(),
    {"add": _add_element, "remove": _remove_element, "contains": _contains, "read": _read_set},
    reads=("contains", "read"),
    engines=("set", "table"),
    puts=("add", "remove"),
    outline=Outline(
        _set_facts, lambda state: [Writes((PRESENCE, one), value=True) for one in state], default=False
    ),
)
"""add and remove may answer true or false: whether the set changed; read returns all elements"""
