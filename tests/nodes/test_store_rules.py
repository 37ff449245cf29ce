"""The invariant that compares the key-value store with its specification."""

from itertools import islice

import pytest

from harness.planning.random_streams import Streams
from harness.sim.rare_requests import rare_requests
from nodes import kernel
from nodes.kernel import Reply, Request
from nodes.kv import KeyValue
from nodes.raft.invariants.store import Store
from nodes.raft.system import SYSTEM as RAFT
from nodes.request_limits import rejection
from tests.sample_size import sized

CORE = RAFT.build("n0", ("n0",), None, {})
DUMP, CAS, APPLY = KeyValue.dump, KeyValue._cas, KeyValue.apply


def check_rare_requests():
    for seed in range(sized(60, 3000)):
        rules = Store()
        for number, body in enumerate(islice(rare_requests(Streams(seed).stream(""), RAFT, ["n0"]), 16)):
            if rejection("c1", body) is None:
                rules("n0", CORE, Request("c1", number, body), [], None)


def test_the_store_follows_its_specification_even_with_further_fields(monkeypatch):
    check_rare_requests()
    monkeypatch.setattr(KeyValue, "apply", lambda self, body: APPLY(self, body) | {"hint": 1})
    check_rare_requests()


@pytest.mark.parametrize(
    ("method", "defect"),
    [
        ("dump", lambda self: [[item for item in DUMP(self)[0] if item[1]], *DUMP(self)[1:]]),
        ("_cas", lambda self, body: CAS(self, body | {"create_if_not_exists": False})),
        ("apply", lambda self, body: self._apply[body["type"]](body)),
        ("is_read", lambda _, body: body["type"] in ("read", "txn")),
        ("refuse", lambda *_: None),
    ],
)
def test_a_defect_of_the_store_is_reported(monkeypatch, method, defect):
    monkeypatch.setattr(KeyValue, method, defect)
    with pytest.raises(AssertionError):
        check_rare_requests()


@pytest.mark.parametrize(
    ("code", "deserving"),
    [(10, {"type": "sing"}), (12, {"type": "write", "key": 1}), (20, {"type": "delete", "key": 1})],
)
def test_an_error_must_fit_the_request(code, deserving):
    effects = [Reply("c1", 1, kernel.error(code, "no"))]
    Store()("n0", CORE, Request("c1", 1, deserving), effects, None)
    with pytest.raises(AssertionError):
        Store()("n0", CORE, Request("c1", 1, {"type": "write", "key": "", "value": None}), effects, None)
