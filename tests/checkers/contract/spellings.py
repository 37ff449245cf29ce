"""Renames the keys, clients and opaque values of a record one to one, and shifts its ordered values.

A *shape* says which parts of a value are which: it is a function from a ``Spelling`` and a value to the new value.
"""

from collections import defaultdict

from hypothesis import strategies as st
from msgspec.structs import replace

from checkers.history import NEMESIS

ALPHABETS = {
    "128 bits": lambda n: 2**127 + (n << 64),  # equal in their low 64 bits
    "around 2^63": lambda n: 2**63 - 3 + n,  # equal as floats
    "around -2^63": lambda n: -(2**63) + 2 - n,
    "both ends of 64 bits": lambda n: (2**63 - 1 - n) * (-1) ** n,  # their differences overflow
    "negative": lambda n: -1 - n,  # the kernels' markers are small negative numbers
    "text": lambda n: f"né-{n}",
}
SHIFTS = (2**127, 2**63 - 3, 2**62 - 2, 2**53, 2**32 - 2, 2**31 - 2)


class Spelling:
    """Names from the ``ALPHABETS``, given out on first use. ``order`` permutes them."""

    def __init__(self, keys, clients, values, shift, order=0):
        self._alphabets = {"key": keys, "client": clients, "value": values}
        self._numbers = defaultdict(dict)
        self.shift, self._order = shift, order

    def name(self, role, old):
        numbers = self._numbers[role]
        number = numbers.setdefault(str(old), len(numbers))  # the keys of JSON's maps are text
        return ALPHABETS[self._alphabets[role]](number ^ self._order)

    def __repr__(self):
        return f"Spelling{(*self._alphabets.values(), self.shift, self._order)}"


def uniform():
    """Return a spelling for each alphabet, which uses it for everything."""
    return [Spelling(name, name, name, shift, 1) for name, shift in zip(ALPHABETS, SHIFTS, strict=True)]


_alphabets = st.sampled_from(list(ALPHABETS))
mixed = st.builds(Spelling, _alphabets, _alphabets, _alphabets, st.sampled_from(SHIFTS), st.integers(0, 7))


def respelled(record, subject, spelling):
    subject = subject.of(record)

    def of_op(op):
        if op.process == NEMESIS:
            return op
        return replace(
            op,
            process=subject.process(spelling, op.process),
            key=key(spelling, op.key),
            value=subject.by_function.get(op.f, subject.value)(spelling, op.value),
        )

    return replace(
        record,
        history=[of_op(op) for op in record.history],
        trace=[replace(event, data=subject.event(spelling, event.data)) for event in record.trace],
        options=fields(initial=subject.initial or subject.value, accounts=key)(spelling, record.options),
    )


# --- shapes ---------------------------------------------------------------------------------------------------


def fixed(_, value):
    return value


def _scalars(change):
    """Return the shape of a number or a string, or of lists of them. Nil, booleans and "" have their own meanings."""

    def shape(spelling, value):
        if isinstance(value, list):
            return [shape(spelling, item) for item in value]
        return change(spelling, value) if type(value) in (int, str) and value != "" else value

    return shape


key = _scalars(lambda spelling, value: spelling.name("key", value))
client = _scalars(lambda spelling, value: spelling.name("client", value))
opaque = _scalars(lambda spelling, value: spelling.name("value", value))
ordered = _scalars(lambda spelling, value: value + spelling.shift if type(value) is int else value)
ordered_or_zero = _scalars(lambda spelling, value: value and ordered(spelling, value))
"""an ordered value where 0 means none, such as a term"""
amount = _scalars(lambda spelling, value: value * spelling.shift)
"""a summand or a sum, which may be in another unit"""


def fields(otherwise=fixed, /, **shapes):
    """Return the shape of maps with these fields, or of lists of them. Other values have the shape ``otherwise``."""

    def shape(spelling, value):
        if isinstance(value, dict):
            return {name: shapes.get(name, fixed)(spelling, item) for name, item in value.items()}
        if isinstance(value, list):
            return [shape(spelling, item) for item in value]
        return otherwise(spelling, value)

    return shape


def by_key(inner, otherwise=fixed):
    """Return the shape of a map from keys to values of the shape ``inner``."""

    def shape(spelling, value):
        if not isinstance(value, dict):
            return otherwise(spelling, value)
        return {str(key(spelling, name)): inner(spelling, item) for name, item in value.items()}

    return shape


def row(*shapes, otherwise=fixed):
    """Return the shape of a list with one shape for each item."""

    def shape(spelling, value):
        if not isinstance(value, list):
            return otherwise(spelling, value)
        return [one(spelling, item) for one, item in zip(shapes, value, strict=False)]

    return shape


def each(inner):
    return lambda spelling, value: value and [inner(spelling, item) for item in value]


def steps(**shapes):
    """Return the shape of a list of steps, each of which begins with the name of its shape."""
    return each(lambda spelling, step: shapes[step[0]](spelling, step))
