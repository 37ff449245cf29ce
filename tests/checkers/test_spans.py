"""``Spans`` finds exactly the items of a period."""

from __future__ import annotations

from itertools import combinations_with_replacement

from checkers.spans import Spans


def test_it_finds_what_a_scan_of_all_items_finds():
    given = [(6, 7), (0, 1), (2, 9), (3, 3), (4, 5), (11, 12)]
    spans = Spans((*span, span) for span in given)
    for first, last in combinations_with_replacement(range(-1, 14), 2):
        assert spans.during(first, last) == sorted(one for one in given if one[0] <= last and one[1] >= first)
