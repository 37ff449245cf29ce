"""Images of tables: what was there at one moment, whatever happens while they are read."""

from __future__ import annotations

from hypothesis import given, settings
from hypothesis import strategies as st

from nodes.kv import KeyValue
from nodes.tables import Image, Table, read
from tests.sample_size import sized

KEYS = st.one_of(st.integers(-3, 3), st.sampled_from(["", "a", "b", "é"]))
CHANGES = st.lists(
    st.tuples(KEYS, st.one_of(st.none(), st.integers(0, 9), st.text(max_size=40))), max_size=12
)


def change(tables, changes):
    for n, (key, value) in enumerate(changes):
        table = tables[n % 2]
        if value is None:
            table.remove(key)
        else:
            table[key] = value


@settings(max_examples=sized(20, 200), deadline=None, derandomize=True)
@given(st.lists(CHANGES, min_size=2, max_size=8), st.integers(1, 60))
def test_an_image_holds_what_was_there_when_it_was_taken(rounds, size):
    tables = (Table(), Table())
    change(tables, rounds[0])
    images = []
    for changes in rounds[1:]:
        images.append((Image(tables), [list(table.items()) for table in tables], (Table(), Table())))
        change(tables, changes)
        for image, _, copies in images:
            if not image.done:
                read(image.take(size), copies)
    for image, then, copies in images:
        while not image.done:
            read(image.take(size), copies)
        image.close()
        assert [list(table.items()) for table in copies] == then
    assert all(not table._readers for table in tables)


def test_pieces_are_as_large_as_asked_and_equal_on_machines_with_the_same_past():
    def pieces(machine):
        image = Image(machine.tables)
        found = []
        while not image.done:
            found.append(image.take(10_000))
        return found

    one, other = KeyValue(), KeyValue()
    for n in range(3_000):
        body = {"type": "write", "key": n % 2_000, "value": "v" * 100}
        one.apply(body)
        other.apply(body)
    found = pieces(one)
    assert found == pieces(other)
    assert all(9_000 < len(piece) < 11_500 for piece in found[:-1])
    copy = KeyValue()
    for piece in found:
        read(piece, copy.tables)
    assert pieces(copy) == found


def test_a_piece_ends_with_the_value_that_fills_it():
    table = Table()
    for n in range(8):
        table[n] = "v" * 1_000
    image = Image((table,))
    sizes = []
    while not image.done:
        sizes.append(len(image.take(2_500)))
    assert len(sizes) == 3
    assert max(sizes) < 3_100
