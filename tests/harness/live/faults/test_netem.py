"""Link faults by the kernel: the text of the rules, and the tree in networks of its own.

A kernel without netem has leaves of another kind here (pfifo): then everything runs but the leaf's own doing.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from pathlib import Path

import pytest

from harness.errors import UsageError
from harness.live.containers.environment import Containers, check
from harness.live.faults.netem import Netem, altered, batch, mixes_duplicates, netem, together, tree, trouble
from harness.live.remote.local import LocalRemote
from harness.live.remote.port import SECONDS, Done, RemoteError
from harness.planning.plan import looked_up
from harness.planning.spec import RunSpec
from nemeses.port import LinkRule

ADDRESSES = {"n0": "127.0.0.2", "n1": "127.0.0.3", "n2": "127.0.0.4"}
PORT = 7100


@pytest.mark.parametrize(
    ("rule", "text"),
    [
        (LinkRule(delay_us=20_000), "netem limit 10000 delay 20000us 0us"),
        (LinkRule(delay_us=20_000, jitter_us=30_000), "netem limit 10000 delay 35000us 15000us"),
        (LinkRule(loss_ppm=300_000), "netem limit 10000 loss 30%"),
        (LinkRule(duplicate_ppm=1_500), "netem limit 10000 duplicate 0.15%"),
        (LinkRule(corrupt_ppm=300_000), "netem limit 10000 corrupt 30%"),
        (
            LinkRule(reorder_ppm=400_000, reorder_us_max=50_000),
            "netem limit 10000 delay 25000us 25000us reorder 60%",
        ),
        (
            LinkRule(delay_us=1_000, reorder_ppm=400_000, reorder_us_max=50_000, loss_ppm=10_000),
            "netem limit 10000 delay 26000us 25000us loss 1%",
        ),
        (LinkRule(rate_bytes_s=10_000), "netem limit 10000"),
    ],
)
def test_the_leaf_of_a_rule(rule: LinkRule, text: str) -> None:
    assert netem(rule) == text


def test_the_tree_has_a_class_a_leaf_and_a_filter_for_each_peer() -> None:
    assert tree("eth0", {11: ("match ip dst 10.0.0.9/32", 10_000, "netem loss 1%")}).splitlines() == [
        "qdisc add dev eth0 root handle 5b17: htb default 0",
        "class add dev eth0 parent 5b17: classid 5b17:b htb rate 80000bit quantum 15140",
        "qdisc add dev eth0 parent 5b17:b handle 100b: netem loss 1%",
        "filter add dev eth0 parent 5b17: protocol ip prio 1 u32 match ip dst 10.0.0.9/32 flowid 5b17:b",
    ]


def test_tc_gets_the_lines_as_they_are(tmp_path: Path) -> None:
    """A stand-in for tc writes down what it gets, including percent signs."""
    lines = tree(
        "eth0", {1: ("match ip dst 10.0.0.9/32", 0, netem(LinkRule(loss_ppm=50_000, corrupt_ppm=1_500)))}
    )
    tc = tmp_path / "tc"
    tc.write_text(f'#!/bin/sh\n[ "$*" = "-batch -" ] && cat > {tmp_path}/told\n')
    tc.chmod(0o755)
    remote = LocalRemote("here")
    try:
        assert remote.run(f"PATH={tmp_path}:$PATH; {batch(lines)}").status == 0
    finally:
        remote.close()
    assert (tmp_path / "told").read_text() == lines
    assert "loss 5% corrupt 0.15%\n" in lines


def test_rules_that_overlap_add_up() -> None:
    slow, lossy = LinkRule(delay_us=5, rate_bytes_s=100), LinkRule(loss_ppm=500_000, delay_us=7)
    assert together([slow, lossy, lossy]) == LinkRule(delay_us=19, loss_ppm=750_000, rate_bytes_s=100)


def test_what_the_kernel_counted_is_evidence() -> None:
    assert altered(LinkRule(loss_ppm=1), sent=100, dropped=3) == 3
    assert altered(LinkRule(delay_us=1), sent=100, dropped=3) == 103
    assert altered(LinkRule(duplicate_ppm=1), sent=100, dropped=0) == 100


class Fake:
    """A machine without netem."""

    name = "fake"

    def __init__(self, output: str, status: int) -> None:
        self.done = Done(status, output.encode())
        self.scripts: list[str] = []

    def run(self, script: str, *, timeout_s: float = SECONDS, repeatable: bool = False) -> Done:
        assert timeout_s > 0
        assert repeatable
        self.scripts.append(script)
        return self.done


def test_whether_it_can_be_is_tried_in_a_network_of_its_own() -> None:
    lacks = Fake("Error: Specified qdisc kind is unknown.\nCommand failed -:3\n", 1)
    assert trouble(lacks) == "Error: Specified qdisc kind is unknown."  # data
    assert lacks.scripts[0].startswith("set -e; unshare --net ")
    assert lacks.scripts[0].count("loss 50%") == 2
    assert trouble(Fake("", 0)) == ""


class Unmixing:
    """A machine whose kernel rejects a duplicating netem beside another one. Each queue has sent 9 packets."""

    name = "unmixing"
    tree = ""

    def run(self, script: str, **_: object) -> Done:
        if script.count("netem limit") > 1 and "duplicate" in script:
            return Done(1, b"Error: netem: cannot mix duplicating netems with other netems in tree.\n")
        if "route get" in script:
            return Done(0, "".join(f"{address} dev eth0\n" for address in ADDRESSES.values()).encode())
        if "qdisc show" in script:
            leaf = "qdisc netem 100{0}: parent 5b17:{0} limit 9\n Sent 90 bytes 9 pkt (dropped 0,\n"
            return Done(0, "".join(map(leaf.format, (2, 3))).encode())
        self.tree = script
        return Done(0, b"")


def test_a_kernel_that_cannot_mix_duplicates_keeps_the_other_faults() -> None:
    kernel = Unmixing()
    assert trouble(kernel) == ""
    assert mixes_duplicates(Fake("", 0))

    async def main() -> None:
        shaper = Netem({"n0": kernel}, ADDRESSES, PORT, mixes=mixes_duplicates(kernel))
        await shaper.shape([("n0", "n1")], LinkRule(duplicate_ppm=500_000))
        assert "duplicate 50%" in kernel.tree
        await shaper.shape([("n0", "n2")], LinkRule(delay_us=5_000))
        assert "delay 5000us" in kernel.tree
        # The duplicating link keeps its count from the time when it was alone, and gains nothing since.
        assert await shaper.altered() == {("n0", "n1"): 9, ("n0", "n2"): 9}

    asyncio.run(main())


# --- on this machine's kernel ---------------------------------------------------------------------------------


def leaf(rule: LinkRule) -> str:
    """Replace netem by a queue that every kernel has. One for a single packet stands for the loss of everything."""
    return f"pfifo limit {1 if rule.loss_ppm else 1000}"


@pytest.fixture
def remotes() -> Iterator[dict[str, LocalRemote]]:
    """Give each node a network of its own, in which its loopback has all the others' addresses."""
    made = {name: LocalRemote(name, ["unshare", "--net"]) for name in ADDRESSES}
    for remote in made.values():
        remote.run("ip link set lo up")
    yield made
    for remote in made.values():
        remote.close()


def dial(remote: LocalRemote, address: str, times: int, port: int = PORT) -> None:
    """Send packets to an address where nobody answers."""
    script = (
        "python3 - <<'END'\nimport socket\n"
        f"for _ in range({times}):\n    socket.socket().connect_ex(('{address}', {port}))\nEND\n"
    )
    assert remote.run(script).status == 0


def roots(remote: LocalRemote) -> str:
    return remote.run("tc qdisc show dev lo").text


@pytest.mark.needs("root", "ip")
def test_the_tree_is_in_force_counts_one_direction_of_one_link_and_goes(
    remotes: dict[str, LocalRemote],
) -> None:
    assert trouble(remotes["n0"], leaf) == ""

    async def main() -> None:
        shaper = Netem(remotes, ADDRESSES, PORT, leaf)
        first = await shaper.shape([("n0", "n1"), ("n1", "n0")], LinkRule(delay_us=5_000))
        second = await shaper.shape([("n0", "n2")], LinkRule(rate_bytes_s=1_000_000))
        dial(remotes["n0"], ADDRESSES["n1"], 7)
        dial(remotes["n0"], ADDRESSES["n1"], 5, PORT + 1)
        counted = await shaper.altered()
        assert counted == {("n0", "n1"): 7, ("n0", "n2"): 0, ("n1", "n0"): 0}
        assert "rate 8Mbit" in remotes["n0"].run("tc class show dev lo").text  # data
        await shaper.release(first)
        dial(remotes["n0"], ADDRESSES["n1"], 3)
        dial(remotes["n0"], ADDRESSES["n2"], 2)
        assert "htb" not in roots(remotes["n1"])
        await shaper.release(second)
        assert (await shaper.altered()) == {("n0", "n1"): 7, ("n0", "n2"): 2, ("n1", "n0"): 0}
        assert all("5b17:" not in roots(remote) for remote in remotes.values())

    asyncio.run(main())


@pytest.mark.needs("root", "ip")
def test_a_network_that_is_a_new_one_gets_the_rules_in_force(remotes: dict[str, LocalRemote]) -> None:
    async def main() -> None:
        shaper = Netem(remotes, ADDRESSES, PORT, leaf)
        handle = await shaper.shape([("n0", "n1")], LinkRule(delay_us=5_000))
        dial(remotes["n0"], ADDRESSES["n1"], 2)
        await shaper.altered()
        shaper.gone("n0")
        remotes["n0"].run("tc qdisc del dev lo root")
        await shaper.rebuilt("n0")
        dial(remotes["n0"], ADDRESSES["n1"], 3)
        assert await shaper.altered() == {("n0", "n1"): 5}
        await shaper.release(handle)

    asyncio.run(main())


@pytest.mark.needs("root", "ip")
def test_what_is_not_ours_is_left_alone(remotes: dict[str, LocalRemote]) -> None:
    foreign = "qdisc tbf 7: root"

    async def main() -> None:
        remotes["n0"].run("tc qdisc add dev lo root handle 7: tbf rate 1gbit burst 100k latency 10ms")
        shaper = Netem(remotes, ADDRESSES, PORT, leaf)
        with pytest.raises(RemoteError, match="n0: "):
            await shaper.shape([("n0", "n1")], LinkRule(delay_us=1))
        assert foreign in roots(remotes["n0"])

    asyncio.run(main())


@pytest.mark.needs("root", "ip")
def test_who_asks_for_netem_gets_it_or_a_line() -> None:
    """The error comes before any container is made."""
    spec = RunSpec(env="docker", nodes=1, options={"link_faults": "netem"})
    place = Containers.__new__(Containers)
    place._spec = spec
    missing = trouble(LocalRemote("here"))
    if not missing:
        assert place._uses_netem()
        return
    with pytest.raises(UsageError, match="netem is not available") as refused:
        place._uses_netem()
    assert missing in str(refused.value)
    place._spec = RunSpec(env="docker", nodes=1)
    assert not place._uses_netem()


def test_netem_with_an_ordinary_latency_is_refused_before_the_run() -> None:
    options = {"link_faults": "netem", "latency": {"mean_us": 5}}
    with pytest.raises(UsageError, match=r"`netem` cannot be combined with `options\.latency`"):
        check(looked_up(RunSpec(env="docker", options=options)))
