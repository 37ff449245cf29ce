"""A restart policy covers a service's ordinary exit during a fault, and no crash."""

import pytest

import splitbrain
from tests.harness.live.compose.stacks import engine, rewrite, stack

__all__ = ["engine", "stack"]  # fixtures

pytestmark = [pytest.mark.needs("compose", "apt"), pytest.mark.nightly]

WORKER = """
import ctypes, os, socket, threading, time
socket.setdefaulttimeout(1)
while not os.path.exists("/connected"):
    try:
        socket.create_connection(("app", 8000)).close()
        open("/connected", "w").close()
    except OSError:
        time.sleep(0.1)
while True:
    time.sleep(0.1)
    try:
        socket.create_connection(("app", 8000)).close()
    except OSError:
        REACTION
"""


@pytest.mark.parametrize(
    ("reaction", "signs"),
    [
        ("raise", []),
        ("ctypes.string_at(0)", ["startup:crash"]),
        ("threading.Thread(target=lambda: 1 / 0).start()", ["startup:crash"]),
    ],
)
def test_a_worker_loses_its_server(stack, reaction, signs):
    stack.with_name("worker.py").write_text(WORKER.replace("REACTION", reaction))
    worker = {"command": ["python3", "/w.py"], "volumes": ["./worker.py:/w.py:ro"], "restart": "always"}
    rewrite(stack, app={"expose": [8000]}, worker=worker)
    outcome = splitbrain.run(stack, nemesis=["kill:app"], time_limit=6, store=stack.parents[1] / "store")
    assert outcome.signs == signs
    assert outcome.verdict == ("invalid" if signs else "valid")
    assert signs or [one.type for one in outcome.tolerated["startup"]] == ["supervised-exit"]
