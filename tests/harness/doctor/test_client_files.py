"""Single tests name the usual mistakes in a client file too, and accept what is no mistake."""

import asyncio
from pathlib import Path
from types import SimpleNamespace

import pytest

from checkers.history import Op
from harness.errors import UsageError
from harness.live.members.start_failures import explain_exit, explain_stall
from harness.planning.fields import resolve
from harness.running.clients import phase_requests
from harness.running.verdict.client_mistakes import text_for_integer
from tests.harness.doctor.test_doctor import MISTAKES, edited
from tests.text import mentions
from workloads import registry
from workloads.port import CallError

HELP = "".join(
    f"  -{letter}  run as root, even if the address is already in use\n" for letter in "abcdefghijk"
)  # data


@pytest.mark.parametrize(
    ("log", "words"),
    [
        (f"kvd: unknown flag: -Q\nUse: kvd [OPTIONS]\n\nOptions:\n{HELP}", ["flag", "-Q"]),
        ("usage: kvd [-h]\nkvd: error: unrecognized arguments: --prot\n", ["flag", "--prot"]),
        ("kvd: bind(): Address already in use\nkvd: make_server_socket()\n", ["port", "place.address"]),
        ("can't run as root without the -u switch\n", ["without_root", "-u"]),  # data
        ('"root" execution of the PostgreSQL server is not permitted.\n', ["without_root"]),  # data
        ("starting\n" * 20 + "out of luck\n", ["out of luck"]),
    ],
)
def test_a_failed_start_is_explained_by_the_servers_own_words(tmp_path, log, words):
    (tmp_path / "log").write_text(log)
    text = explain_exit(tmp_path / "log", "")
    assert mentions(text, *words)
    assert "Options" not in text


def test_only_certain_causes_are_read_into_the_log_of_a_running_node(tmp_path):
    log = tmp_path / "log"
    log.write_text("warning: running as root\nunknown option ignored\n")
    assert explain_stall(log) == ""
    log.write_text("another process holds the file lock\nwaiting\n")  # data
    assert "place.folder" in explain_stall(log)


@pytest.mark.parametrize(
    ("sent", "returned", "word"),
    [(3, "3", "text"), (3, "Mw==", "b'3'"), (3, 3, ""), ("3", "3", ""), (3, "4", "")],
)
def test_text_is_blamed_only_in_place_of_an_integer_that_was_sent(sent, returned, word):
    history = [Op(0, 0, 0, "invoke", "enqueue", value=sent), Op(1, 1, 0, "ok", "dequeue", value=returned)]
    text = text_for_integer(history)
    assert word in text
    assert bool(text) == bool(word)


@pytest.mark.nightly
def test_a_test_says_that_the_client_returned_text(call):
    Path("client.py").write_text(edited(*MISTAKES["text"][2:]))
    called = call("test", "--system=client.py", "--time-limit=1")
    assert called.code == 1
    assert "int()" in called.out


@pytest.mark.parametrize(
    ("supported", "workload"), [({"enqueue", "dequeue"}, "queue"), ({"read", "write"}, "register")]
)
def test_the_default_workload_fits_the_requests(tmp_path, supported, workload):
    path = tmp_path / "client.py"
    path.write_text(
        edited(('"workloads": ["register"], ', ""), ("port = 9000", f"port = 9000\nrequests = {supported}"))
    )
    assert resolve({"system": str(path)}).workload == workload


def set_up(workload, leader, *, follows_leader):
    """Return the requests that the ``leader`` got, and the time that passed. The other nodes reject requests."""
    cluster = SimpleNamespace(nodes=("n0", "n1", "n2"), time=0)
    served = []

    async def sleep_until(time):
        cluster.time = time

    async def call(node, body):
        if node != leader:
            raise CallError(11, "not the leader", definite=True)
        served.append(body)
        return {}

    cluster.now, cluster.sleep_until = lambda: cluster.time, sleep_until
    asyncio.run(phase_requests.set_up(registry.get(workload), cluster, call, follows_leader=follows_leader))
    return served, cluster.time


@pytest.mark.parametrize("follows_leader", [True, False])
@pytest.mark.parametrize("workload", [name for name in registry.names() if registry.get(name).setup])
def test_every_setup_accepts_a_followers_refusal(workload, follows_leader):
    served, waited_ns = set_up(workload, "n1", follows_leader=follows_leader)
    assert served == [body for _, body in registry.get(workload).setup(("n0", "n1", "n2"))]
    assert (waited_ns == 0) == follows_leader


def test_a_setup_that_every_node_rejects_is_named():
    with pytest.raises(UsageError, match=r"setup of pn-counter.*error 11"):
        set_up("pn-counter", None, follows_leader=True)
