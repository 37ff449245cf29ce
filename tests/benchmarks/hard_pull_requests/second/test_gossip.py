"""Each test fails with the patch of its name, benchmarks/pull_requests/hard_second/gossip-KIND-NAME.patch."""

from cProfile import Profile

from tests.benchmarks.hard_pull_requests.test_gossip import ask, started
from tests.nodes.gossip.one import Few, One
from tests.nodes.gossip.replicas import replica, tell


def calls_to_catch_up(keys):
    """Count the function calls with which a node learns of so many keys that a second writer has overwritten."""
    first, second, lagging = map(replica, ("n0", "n1", "n2"))
    second.update("write", "earlier", 0, 0)
    for key in range(keys):
        first.update("write", key, 1, 0)
    tell(first, second)
    for key in range(keys):
        second.update("write", key, 2, 0)
    with Profile() as profile:
        tell(second, lagging)
    return sum(entry.callcount for entry in profile.getstats())


def test_eager_settling():
    assert calls_to_catch_up(400) < 5 * calls_to_catch_up(100)


def test_scalar_slots():
    cluster = started(2)
    ask(cluster, "n0", type="add", element=1)
    ask(cluster, "n0", type="remove", element=True)
    cluster.run_for(1)
    assert ask(cluster, "n1", type="read")["value"] == [1]


def test_few_syncing_names():
    few = Few(32, overlay="ring")
    for _ in range(100):
        few.timer("push_pull", 200)
        if (reply := few.ask("n0", type="read"))["type"] == "read_ok":
            break
    assert reply["type"] == "read_ok"


def test_unused_writer():
    few = Few(2)
    few.timer("push_pull")
    backup = list(few.members["n0"].disk)
    few.ask("n0", type="add", element="before")
    few.timer("gossip")
    few.members["n0"] = One("n0", 2, backup, seed=2, new_writer=True)
    assert few.ask("n0", type="add", element="after") == {"type": "add_ok"}
    for timer in ("gossip", "probe", "push_pull") * 10:
        few.timer(timer, 300)
    assert sorted(few.ask("n1", type="read")["value"]) == ["after", "before"]
