"""Ids that are written as floats, as pandas does for a column with an empty cell."""

import json

import pytest


def whole_operations(client, read, **more):
    return [
        {"client": client, "op": op, "key": "x", "value": value, "call": call, "return": call + 10, **more}
        for op, value, call in (("write", 1, 0), ("write", 2, 20), ("read", read, 40))
    ]


def events(client, read):
    return [
        {"client": client, "event": kind, "op": op["op"], "key": "x", "value": op["value"]}
        for op in whole_operations(client, read)
        for kind in ("call", "return")
    ]


def jsonl(records):
    return "".join(json.dumps(record) + "\n" for record in records)


def csv(records):
    return "".join(",".join(map(str, row)) + "\n" for row in [records[0], *map(dict.values, records)])


def edn(records):
    def shown(name, value):
        return f":{value}" if name in ("event", "op") else json.dumps(value)

    return "".join("{" + " ".join(f":{k} {shown(k, v)}" for k, v in one.items()) + "}\n" for one in records)


def pairs(records):
    return "".join(" ".join(f"{name}={value}" for name, value in one.items()) + "\n" for one in records)


WRITERS = {"h.jsonl": jsonl, "h.json": json.dumps, "h.csv": csv, "h.edn": edn, "h.log": pairs}


@pytest.fixture
def checked(tmp_path, call):
    def exit_code(records, name="h.jsonl", *options):
        (tmp_path / name).write_text(WRITERS[name](records))
        return call("check", str(tmp_path / name), "--workload", "causal", *options).code

    return exit_code


@pytest.mark.parametrize("name", WRITERS)
@pytest.mark.parametrize("layout", [whole_operations, events])
def test_a_whole_float_is_a_client_in_every_format(checked, layout, name):
    assert [checked(layout(0.0, read), name) for read in (1, 2)] == [1, 0]


@pytest.mark.parametrize("client", [0.0, 1.5, ["10.0.0.1", 4711]])
def test_a_client_must_read_its_own_writes_whatever_its_id(checked, client):
    assert [checked(whole_operations(client, read)) for read in (1, 2)] == [1, 0]


def test_a_whole_float_is_the_same_client_and_key_as_the_integer(checked):
    records = [{**record, "key": 7} for record in whole_operations(0, 1)]
    records[1] |= {"client": 0.0, "key": 7.0}
    assert checked(records) == 1


def test_different_floats_are_different_clients(checked):
    records = whole_operations(0.0, 1)
    records[2]["client"] = 1.0
    assert checked(records) == 0


def test_a_request_id_pairs_events_also_as_a_float(checked):
    records = [{**event, "id": float(number // 2)} for number, event in enumerate(events(0.0, 1))]
    assert checked(records) == 1
