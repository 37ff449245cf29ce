"""The replicated state machine against a dumb oracle that knows only dictionaries and lists."""

from __future__ import annotations

import copy

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from nodes.kv import KeyValue
from tests.sample_size import sized
from tests.text import mentions

KEYS = st.one_of(st.integers(0, 2), st.sampled_from(["a", "b"]))
VALUES = st.one_of(st.none(), st.integers(0, 3), st.lists(st.integers(0, 2), max_size=2))
OFFSETS = st.dictionaries(st.sampled_from(["0", "a"]), st.integers(0, 3), max_size=2)
REQUESTS = st.one_of(
    st.fixed_dictionaries({"type": st.just("write"), "key": KEYS, "value": VALUES}),
    st.fixed_dictionaries(
        {"type": st.just("cas"), "key": KEYS, "from": VALUES, "to": VALUES},
        optional={"create_if_not_exists": st.booleans()},
    ),
    st.fixed_dictionaries({"type": st.just("delete"), "key": KEYS}),
    st.fixed_dictionaries({"type": st.just("read"), "key": KEYS}),
    st.fixed_dictionaries(
        {
            "type": st.just("txn"),
            "txn": st.lists(
                st.one_of(
                    st.tuples(st.just("r"), KEYS, st.none()),
                    st.tuples(st.just("w"), KEYS, st.one_of(st.none(), st.integers(0, 9))),
                    st.tuples(st.just("append"), KEYS, st.integers(0, 9)),
                ).map(list),
                max_size=5,
            ),
        }
    ),
    st.fixed_dictionaries({"type": st.sampled_from(["add", "remove"]), "element": VALUES}),
    st.fixed_dictionaries({"type": st.just("add"), "delta": st.integers(-2, 3)}),
    st.fixed_dictionaries(
        {"type": st.just("transfer"), "from": KEYS, "to": KEYS, "amount": st.integers(0, 2)}
    ),
    st.fixed_dictionaries({"type": st.just("send"), "key": KEYS, "msg": VALUES}),
    st.fixed_dictionaries({"type": st.just("poll"), "offsets": OFFSETS}),
    st.fixed_dictionaries({"type": st.just("commit_offsets"), "offsets": OFFSETS}),
    st.fixed_dictionaries({"type": st.just("list_committed_offsets"), "keys": st.lists(KEYS, max_size=3)}),
    st.fixed_dictionaries({"type": st.just("broadcast"), "message": VALUES}),
    st.just({"type": "read"}),
)


class Oracle:
    """The plainest implementation of each request: returns (answer, or the code of its error)."""

    def __init__(self):
        self.values, self.elements, self.messages = {}, [], []
        self.sum, self.logs, self.committed = None, {}, {}

    def apply(self, body):
        values = self.values
        kind, key = body["type"], body.get("key")
        if kind == "txn":
            return self.txn(body["txn"])
        if kind == "transfer":
            return self.transfer(body["from"], body["to"], body["amount"])
        if kind in ("send", "poll", "commit_offsets", "list_committed_offsets"):
            return self.topic(kind, body)
        if "delta" in body:
            self.sum = (self.sum or 0) + body["delta"]
            return None
        if kind == "remove":
            self.elements = [element for element in self.elements if element != body["element"]]
            return None
        if kind in ("add", "broadcast"):
            items, item = {
                "add": (self.elements, body.get("element")),
                "broadcast": (self.messages, body.get("message")),
            }[kind]
            if item not in items:
                items.append(item)
            return None
        if kind == "read" and "key" not in body:
            return (list(self.elements) if self.sum is None else self.sum, list(self.messages))
        if kind == "write":
            values[key] = body["value"]
            return None
        if kind == "cas" and key not in values and body.get("create_if_not_exists"):
            values[key] = body["to"]
            return None
        if key not in values:
            return 20
        if kind == "read":
            return ("value", values[key])
        if kind == "delete":
            del values[key]
            return None
        if values[key] != body["from"]:
            return 22
        values[key] = body["to"]
        return None

    def transfer(self, giver, taker, amount):
        if type(self.values.get(giver)) is not int or type(self.values.get(taker)) is not int:
            return 20
        if self.values[giver] < amount:
            return 22
        self.values[giver] -= amount
        self.values[taker] += amount
        return None

    def topic(self, kind, body):
        if kind == "send":
            self.logs.setdefault(str(body["key"]), []).append(body["msg"])
            return ("offset", len(self.logs[str(body["key"])]) - 1)
        if kind == "poll":
            return (
                "msgs",
                {
                    k: [list(r) for r in enumerate(self.logs.get(k, []))][o:]
                    for k, o in body["offsets"].items()
                },
            )
        if kind == "commit_offsets":
            for key, offset in body["offsets"].items():
                self.committed[key] = max(offset, self.committed.get(key, 0))
            return None
        return ("offsets", {k: o for k, o in self.committed.items() if k in map(str, body["keys"])})

    def txn(self, micros):
        values, done = copy.deepcopy(self.values), []
        for f, key, value in micros:
            if f == "r":
                done.append([f, key, copy.deepcopy(values.get(key))])
                continue
            if f == "append":
                if values.get(key) is None:
                    values[key] = []
                if not isinstance(values[key], list):
                    return 22
                values[key] = values[key] + [value]
            else:
                values[key] = value
            done.append([f, key, value])
        self.values = values
        return ("txn", done)


def meaning(reply):
    """Return a reply in the oracle's form."""
    if reply["type"] == "error":
        return reply["code"]
    if "messages" in reply:
        return (reply["value"], reply["messages"])
    for name in ("value", "txn", "offset", "msgs", "offsets"):
        if name in reply:
            return (name, reply[name])
    return None


@settings(max_examples=sized(50, 200), deadline=None, derandomize=True)
@given(requests=st.lists(REQUESTS, max_size=25))
def test_responses_match_the_oracle(requests):
    machine, oracle = KeyValue(), Oracle()
    for body in requests:
        before = copy.deepcopy(body)
        assert machine.refuse(body) is None
        assert meaning(machine.apply(body)) == oracle.apply(body)
        assert body == before, "a request is not changed"


@settings(max_examples=60, deadline=None, derandomize=True)
@given(requests=st.lists(REQUESTS, max_size=25))
def test_what_changes_nothing_is_a_read_and_only_that(requests):
    machine, oracle = KeyValue(), Oracle()
    for body in requests:
        before = copy.deepcopy(vars(oracle))
        answer = oracle.apply(body)
        if machine.is_read(body):
            assert vars(oracle) == before
            assert meaning(machine.read(body)) == answer
        machine.apply(body)


@settings(max_examples=60, deadline=None, derandomize=True)
@given(requests=st.lists(REQUESTS, max_size=25), more=st.lists(REQUESTS, max_size=25))
def test_a_state_that_is_loaded_is_the_one_that_was_dumped(requests, more):
    machine, other = KeyValue(), KeyValue()
    for body in requests:
        machine.apply(body)
    text = msgspec.json.encode(machine.dump())
    other.load(msgspec.json.decode(text))
    for body in more:
        assert other.apply(copy.deepcopy(body)) == machine.apply(body)
    assert msgspec.json.encode(other.dump()) == msgspec.json.encode(machine.dump())


@settings(max_examples=60, deadline=None, derandomize=True)
@given(requests=st.lists(REQUESTS, min_size=2, max_size=12), data=st.data())
def test_the_digest_tells_the_order_of_what_was_applied(requests, data):
    one, same, other = KeyValue(), KeyValue(), KeyValue()
    shuffled = data.draw(st.permutations(requests))
    for a, b in zip(requests, shuffled, strict=True):
        one.apply(a)
        same.apply(copy.deepcopy(a))
        other.apply(b)
    assert one.digest == same.digest
    if repr(requests) != repr(shuffled):
        assert one.digest != other.digest


@pytest.mark.parametrize(
    "body",
    [
        {"type": "add", "element": 1, "delta": 1},
        {"type": "add"},
        {"type": "add", "delta": "1"},
        {"type": "transfer", "from": "a", "to": "b", "amount": -1},
        {"type": "poll", "offsets": {"k": -1}},
        {"type": "commit_offsets", "offsets": [1]},
        {"type": "list_committed_offsets", "keys": "k"},
        {"type": "send", "key": 1.5, "msg": 1},
    ],
)
def test_fields_that_make_no_sense_are_refused(body):
    assert KeyValue().refuse(body)["code"] == 12


@pytest.mark.parametrize("body", [{"type": "write", "key": True, "value": 1}, {"type": "read", "key": None}])
def test_a_key_is_a_string_or_an_integer(body):
    assert KeyValue().refuse(body)["code"] == 12
    assert KeyValue().refuse({**body, "key": 1}) is None


def test_values_that_no_member_could_write_down_later_are_refused():
    def nested(levels):
        value = 1
        for _ in range(levels):
            value = [value]
        return {"type": "write", "key": "x", "value": value}

    machine = KeyValue()
    assert machine.refuse(nested(150)) is None
    assert machine.refuse({"type": "write", "key": "x", "value": [[]] * 500}) is None
    assert machine.refuse(nested(250))["text"] == "nested more than 200 deep"
    assert machine.refuse({"type": "write", "key": "x", "value": object()})["code"] == 12
    assert machine.refuse({"type": "write", "key": "x", "value": 1 << 63}) is None
    text = machine.refuse({"type": "write", "key": "x", "value": 1 << 64})["text"]
    assert mentions(text, "64 bits")
    assert machine.refuse({"type": []})["code"] == 10


def test_sums_that_no_member_could_write_down_later_are_refused():
    most, machine = (1 << 64) - 1, KeyValue()
    for body in (
        {"type": "write", "key": "a", "value": 1},
        {"type": "write", "key": "b", "value": most},
        {"type": "add", "delta": most},
    ):
        machine.apply(body)
    before = machine.dump()[:-1]
    transfer = {"type": "transfer", "from": "a", "to": "b", "amount": 1}
    assert machine.apply(transfer)["code"] == machine.apply({"type": "add", "delta": 1})["code"] == 22
    assert machine.dump()[:-1] == before
    assert machine.apply({**transfer, "from": "b", "to": "a"}) == {"type": "transfer_ok"}
    assert machine.apply({"type": "add", "delta": -1}) == {"type": "add_ok"}


def test_a_transaction_cannot_multiply_a_large_value_by_reading_it():
    machine = KeyValue()
    machine.apply({"type": "write", "key": "k", "value": "v" * (4 << 20)})
    reads = [["r", "k", None]] * 18
    assert machine.read({"type": "txn", "txn": reads[:16]})["type"] == "txn_ok"
    assert machine.apply({"type": "txn", "txn": [["w", "j", 1], *reads]}).get("code") == 22
    assert machine.read({"type": "read", "key": "j"})["code"] == 20


@pytest.mark.parametrize(("held", "expected"), [(1, True), (False, 0), ([1], [True]), (1, 1.0)])
def test_a_logged_cas_keeps_the_outcome_that_earlier_releases_gave_it(held, expected):
    machine = KeyValue()
    machine.apply({"type": "write", "key": "k", "value": held})
    assert machine.apply({"type": "cas", "key": "k", "from": expected, "to": 2}) == {"type": "cas_ok"}
