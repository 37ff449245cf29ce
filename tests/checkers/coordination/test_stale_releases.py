"""A release with an old token may be acknowledged, but must not free the successor's lock."""

from __future__ import annotations

import pytest

from checkers.coordination.locks import Lock
from tests.checkers.histories import History, types
from tests.text import mentions


def history(frees, *, expires=False, marked=True):
    """For each of ``frees``, a client releases its successor's lock, and then gets it or not."""
    h = History()
    for key, is_freed in enumerate(frees):
        h.done(0, "acquire", None, 1, key=key)
        h.done(0, "release", {"token": 1}, key=key)
        h.done(1, "acquire", None, 2, key=key)
        h.invoke(2, "acquire", key=key)
        h.op(2, "ok" if expires else "fail", "acquire", 3, key=key)
        h.done(0, "release", {"token": 1, "stale": marked}, key=key)
        h.invoke(0, "acquire", key=key)
        h.op(0, "ok" if is_freed else "fail", "acquire", 4, key=key)
    return h


def test_a_stale_release_without_effect_is_tolerated():
    result = history([False]).judge(Lock())
    assert (result.verdict, [one.type for one in result.tolerated]) == ("valid", ["stale-release"])
    assert types(history([False], marked=False).judge(Lock())) == ["release-without-acquire"]


def test_a_second_holder_is_explained_by_the_stale_release():
    [anomaly] = history([True]).judge(Lock()).anomalies
    assert anomaly.type == "two-holders"
    assert mentions(anomaly.explanation, "old token")


@pytest.mark.parametrize(
    ("frees", "expires", "found"),
    [
        ([True] * 20, False, ["stale-token-accepted"]),
        ([True] * 20, True, []),
        ([True] * 3, False, []),
        ([True, False] * 20, False, []),
    ],
)
def test_expiring_locks_are_freed_only_if_expiry_does_not_explain_it(frees, expires, found):
    assert types(history(frees, expires=expires).judge(Lock(), leases=True)) == found
