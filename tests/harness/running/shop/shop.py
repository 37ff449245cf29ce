"""A client file without a ``Client``, and its drivers and checks."""

import sys
from pathlib import Path
from urllib.request import urlopen

from splitbrain import Group

SERVICE = [sys.executable, "-S", Path(__file__).with_name("service.py")]

__splitbrain__ = {
    "groups": [
        Group("api", command=lambda place: [*SERVICE, "api", place.address], ports=[8000]),
        Group(
            "worker",
            serves=False,
            command=lambda place: [*SERVICE, "worker", place.addresses["api"]],
            ports=[],
        ),
    ],
    "recovery_s": 0.5,
}


def order(stack, n):
    urlopen(f"http://{stack['api'].address(8000)}/orders/{n}", b"", timeout=2).close()


def charged_once(stack, calls):
    rows = stack["worker"].exec("sh", "-c", "cat $SPLITBRAIN_DATA/charges").split()
    for call in calls:
        assert rows.count(str(call.n)) in ((1,) if call.ok else (0, 1))


drivers = [order]
eventually = [charged_once]
