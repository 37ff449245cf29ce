#!/usr/bin/env python3
"""A register for Maelstrom's protocol, whose nodes share nothing. Its argument makes it misbehave.

It logs what a run that is not deterministic would change, and appends each write to a file that it syncs.
"""

import json
import os
import sys
import threading
import time

MODE = sys.argv[1] if len(sys.argv) > 1 else ""
values, hoard = {}, []


def racing_order():
    order = []

    def race(name):
        for _ in range(30):
            time.sleep(0)
            order.append(name)

    threads = [threading.Thread(target=race, args=(name,)) for name in "abc"]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    return "".join(order)


def answer(body, journal):
    key = body.get("key")
    if body["type"] == "init":
        return {"type": "init_ok"}
    while MODE == "spin":
        pass
    while MODE == "hoard" or (MODE == "hoard-after-restart" and journal.tell() and not values):
        hoard.append(b"x" * (16 << 20))
    if body["type"] == "read" and key in values:
        return {"type": "read_ok", "value": values[key]}
    if body["type"] != "write" and key not in values:
        return {"type": "error", "code": 20}
    if body["type"] == "cas" and values[key] != body["from"]:
        return {"type": "error", "code": 22}
    values[key] = body.get("value", body.get("to"))
    journal.write(f"{values[key]}\n".encode())
    os.fsync(journal.fileno())
    return {"type": f"{body['type']}_ok"}


def syncs_s(data):
    """Return how long 200 syncs take, each after writing ``data`` if there is any."""
    with open(f"{os.environ['SPLITBRAIN_DATA']}/synced", "wb", buffering=0) as file:  # noqa: PTH123
        began = time.monotonic()
        for _ in range(200):
            if data:
                file.write(data)
            os.fsync(file.fileno())
        return time.monotonic() - began


def main():
    seen = {
        "random": os.urandom(8).hex(),
        "time": time.time_ns(),
        "threads": racing_order(),
        "address": id(values),
    }
    if MODE == "sync":
        seen |= {"clean_s": syncs_s(b""), "dirty_s": syncs_s(b"x")}
    print(json.dumps({**seen, "variables": dict(os.environ)}), file=sys.stderr, flush=True)  # noqa: T201
    with open(f"{os.environ['SPLITBRAIN_DATA']}/journal", "ab", buffering=0) as journal:  # noqa: PTH123
        for line in sys.stdin:
            message = json.loads(line)
            body = {**answer(message["body"], journal), "in_reply_to": message["body"]["msg_id"]}
            print(json.dumps({"src": message["dest"], "dest": message["src"], "body": body}), flush=True)  # noqa: T201


main()
