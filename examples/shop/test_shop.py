"""Is every accepted order charged exactly once? It fails until the shop runs with FIXED=1."""

from pathlib import Path
from urllib.request import urlopen

import splitbrain

COMPOSE = Path(__file__).with_name("compose.yaml")


def order(stack, n):  # returns: accepted; raises: outcome unknown
    urlopen(f"http://{stack['api'].address(8000)}/orders/{n}", b"", timeout=2).close()


def charged_once(stack, calls):  # after the last fault, this must become true and stay true
    rows = stack["db"].exec("psql", "-U", "postgres", "-Atc", "SELECT order_id FROM charges").split()
    for call in calls:
        charges = rows.count(str(call.n))
        if charges > 1:  # no waiting can undo this
            raise splitbrain.Violation(f"order {call.n} was charged {charges} times")
        assert charges or not call.ok, f"order {call.n} was not charged"


drivers, eventually = [order], [charged_once]  # for `splitbrain hunt --checks test_shop.py`


def test_orders():
    faults = ["kill:worker", "partition:worker/redis", "lose-reply:db/worker"]
    splitbrain.run(COMPOSE, drivers=drivers, eventually=eventually, nemesis=faults).assert_valid()
