"""The test of every stack: each job that the service `web` has accepted is done in the end."""

import json
from collections.abc import Sequence
from typing import Any
from urllib.request import urlopen


def submit(stack: Any, n: int) -> None:
    urlopen(f"http://{stack['web'].address(8000)}/jobs/{n}", b"", timeout=2).close()


def all_done(stack: Any, calls: Sequence[Any]) -> None:
    with urlopen(f"http://{stack['web'].address(8000)}/done", timeout=2) as response:
        done = set(json.load(response))
    missing = [call.n for call in calls if call.ok and call.n not in done]
    assert not missing, f"{len(missing)} accepted jobs are not done"


drivers = [submit]
eventually = [all_done]
