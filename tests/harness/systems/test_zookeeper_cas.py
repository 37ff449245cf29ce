"""The ZooKeeper client's compare-and-set against a server whose own copy lags, and the adapter's probe."""

import asyncio
from pathlib import Path
from unittest.mock import patch

import pytest

from harness.systems import zookeeper
from harness.systems.port import Place, RefusedError


class LaggingSession:
    """Shows the value 1 until a write has passed through it, and then the current value 2."""

    over = False

    def __init__(self, is_contended):
        self.data, self.is_contended = b"1", is_contended

    async def get(self, _key):
        return self.data, 0

    async def set(self, key, data, _version):
        if key != zookeeper.FENCE and self.is_contended:
            raise zookeeper.ZooError(zookeeper.Code.BAD_VERSION)
        self.data = b"2" if key == zookeeper.FENCE else data


@pytest.mark.parametrize(("mode", "is_formed"), [("standalone", True), ("leader", True), ("follower", False)])
def test_a_single_server_leads(mode, is_formed):
    place = Place("n0", {"n0": "127.0.0.1"}, Path(), {})
    with patch.object(zookeeper, "ask_word", return_value=f"Zxid: 0x5\nMode: {mode}\n"):
        (event,) = asyncio.run(zookeeper.ADAPTER.probe(place, zookeeper.ZooClient(place)))
    assert zookeeper.ADAPTER.formed({"n0": {event.kind: event.data}}) == is_formed


def cas(expected, *, is_contended=False):
    async def connect(*_):
        return LaggingSession(is_contended)

    client = zookeeper.ZooClient(Place("n0", {"n0": "127.0.0.1"}, Path(), {}))
    with patch.object(zookeeper.Session, "open", connect):
        return asyncio.run(client.request({"type": "cas", "key": 0, "from": expected, "to": 3}))


def test_the_current_value_is_compared():
    assert cas(2) == {}


@pytest.mark.parametrize(("expected", "is_contended", "code"), [(1, False, 22), (2, True, 30)])
def test_a_changed_version_is_a_conflict_and_no_failed_comparison(expected, is_contended, code):
    with pytest.raises(RefusedError) as caught:
        cas(expected, is_contended=is_contended)
    assert caught.value.code == code
