"""Link faults with tc and netem: packet delay, loss, duplication, reordering, corruption and rate limits.

Each sender's network interface gets a qdisc tree with one class and one netem leaf per receiver:

    root    htb 5b17:                 packets that no filter matches pass unchanged
    class   5b17:N                    for the N-th node; applies the rate limit, if any
    leaf    netem (1000 + N):         applies all other faults
    filter  u32                       matches the receiver's address and listening port

Each change rebuilds the tree with one ``tc -batch``, which drops queued packets. TCP recovers from lost, duplicated
and corrupted packets, so nodes observe only delays and stalled or broken connections.

The leaf's counters show whether a fault had an effect. These packets count as affected:

- a rule that only loses packets: the packets dropped
- a rule that delays packets: all packets, as each of them was late
- a rule that duplicates or damages packets: all packets, as the kernel does not count the changed ones

This requires root, ``tc``, and a kernel with sch_htb, cls_u32 and sch_netem. The function ``trouble`` tests these
requirements. Some kernels, such as 6.12.50 and 6.16, reject duplication in a tree with several netem qdiscs
(``mixes_duplicates``). There, such a tree goes without it, so that a rule which only duplicates affects no packet.
"""

from __future__ import annotations

import asyncio
import re
from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from math import prod

from msgspec.structs import replace

from harness.live.faults.firewall import run_on
from harness.live.remote.port import Remote, RemoteError
from nemeses.port import Link, LinkRule

HANDLE = "5b17:"
"""the name (handle) that ``tc`` shows for each tree of queues that Splitbrain makes"""
LEAVES = 0x1000
UNLIMITED_BIT_S = 32_000_000_000
PPM = 1_000_000

_LEAF = re.compile(
    rf"qdisc \S+ [0-9a-f]+: (?:dev \S+ )?parent {HANDLE}([0-9a-f]+)[^\n]*\n"
    r"\s*Sent \d+ bytes (\d+) pkts? \(dropped (\d+)"
)
# Parses the output of ``ip -o route get``, which starts with "local" for the machine's own address.
_ROUTE = re.compile(r"^(?:local )?([0-9.]+) .*?\bdev (\S+)", re.MULTILINE)


def netem(rule: LinkRule) -> str:
    """Return the ``tc`` arguments of a netem qdisc that implements ``rule``.

    The rule gives a minimum delay plus jitter, which is converted to netem's mean delay and deviation.

    netem's ``reorder`` option sends some packets without any delay. If the rule must delay every packet, reordering
    is produced by extra jitter instead.
    """
    delay_us, jitter_us, at_once_ppm = rule.delay_us, rule.jitter_us, 0
    if rule.reorder_ppm:
        if not delay_us and not jitter_us:
            at_once_ppm = PPM - rule.reorder_ppm
        jitter_us += max(rule.reorder_us_max, 1)
    parts = ["netem limit 10000"]
    if delay_us or jitter_us:
        parts.append(f"delay {delay_us + jitter_us // 2}us {jitter_us // 2}us")
    for name, share_ppm in (
        ("reorder", at_once_ppm),
        ("loss", rule.loss_ppm),
        ("duplicate", rule.duplicate_ppm),
        ("corrupt", rule.corrupt_ppm),
    ):
        if share_ppm:
            parts.append(f"{name} {share_ppm / 10_000:g}%")
    return " ".join(parts)


def together(rules: Iterable[LinkRule]) -> LinkRule:
    """Combine several fault rules on the same link into one."""
    found = list(rules)

    def any_of(shares_ppm: Iterable[int]) -> int:
        return round(PPM * (1 - prod(1 - share / PPM for share in shares_ppm)))

    return LinkRule(
        delay_us=sum(r.delay_us for r in found),
        jitter_us=sum(r.jitter_us for r in found),
        loss_ppm=any_of(r.loss_ppm for r in found),
        duplicate_ppm=any_of(r.duplicate_ppm for r in found),
        reorder_ppm=any_of(r.reorder_ppm for r in found),
        reorder_us_max=max((r.reorder_us_max for r in found), default=0),
        corrupt_ppm=any_of(r.corrupt_ppm for r in found),
        rate_bytes_s=min((r.rate_bytes_s for r in found if r.rate_bytes_s), default=0),
    )


def altered(rule: LinkRule, sent: int, dropped: int) -> int:
    """Count the packets that a rule altered. ``sent`` and ``dropped`` are what the rule's netem queue has counted."""
    late = rule.delay_us or rule.jitter_us or rule.reorder_ppm or rule.rate_bytes_s
    passed_under = rule.duplicate_ppm or rule.corrupt_ppm
    return dropped + sent if late or passed_under else dropped


def tree(device: str, leaves: Mapping[int, tuple[str, int, str]]) -> str:
    """Return the ``tc -batch`` lines that build the qdisc tree on a device that has none.

    ``leaves``: number of the receiving node -> (filter's match, bytes a second or 0 for no limit, netem's arguments).
    """
    lines = [f"qdisc add dev {device} root handle {HANDLE} htb default 0"]
    for number, (match, rate_bytes_s, leaf) in leaves.items():
        of_class = f"{HANDLE}{number:x}"
        rate = 8 * rate_bytes_s or UNLIMITED_BIT_S
        lines += [
            f"class add dev {device} parent {HANDLE} classid {of_class} htb rate {rate}bit quantum 15140",
            f"qdisc add dev {device} parent {of_class} handle {LEAVES + number:x}: {leaf}",
            f"filter add dev {device} parent {HANDLE} protocol ip prio 1 u32 {match} flowid {of_class}",
        ]
    return "".join(line + "\n" for line in lines)


def batch(lines: str) -> str:
    """Return a shell command that pipes ``lines`` to ``tc -batch``, preserving any percent signs."""
    return "printf %b '" + lines.replace("\n", "\\n") + "' | tc -batch -"


def trouble(remote: Remote, leaf: Callable[[LinkRule], str] = netem) -> str:
    """Return why netem link faults do not work on the machine, or "" if they do. Probes in a throwaway namespace."""
    return _rejection(remote, leaf(LinkRule(delay_us=1000, loss_ppm=PPM // 2)))


def mixes_duplicates(remote: Remote) -> bool:
    """Return whether the machine's kernel lets a netem qdisc duplicate packets beside another one."""
    return not _rejection(remote, netem(LinkRule(duplicate_ppm=PPM // 2)))


def _rejection(remote: Remote, leaf: str) -> str:
    """Return the error for a tree with two such leaves, or ""."""
    lines = tree("lo", {n: (f"match ip dst 127.0.0.{n}/32", 0, leaf) for n in (1, 2)})
    try:
        done = remote.run(
            f"set -e; unshare --net sh -e <<'END'\nip link set lo up\n{batch(lines)}\nEND\n", repeatable=True
        )
    except RemoteError as e:
        return str(e)
    words = [line for line in done.text.splitlines() if "rror" in line] or [done.last_line]
    return words[0].strip() if done.status else ""


class Netem:
    """The netem link faults of all nodes. ``remotes``, ``addresses`` and ``port`` are as for ``Firewall``.

    ``leaf`` returns the ``tc`` qdisc arguments for a rule; tests override it on kernels without netem. ``mixes`` is
    the result of ``mixes_duplicates``.
    """

    def __init__(
        self,
        remotes: Mapping[str, Remote],
        addresses: Mapping[str, str],
        port: int | None = None,
        leaf: Callable[[LinkRule], str] = netem,
        *,
        mixes: bool = True,
    ) -> None:
        self._mixes = mixes
        self._remotes = remotes
        self._addresses = addresses
        self._numbers = {name: number for number, name in enumerate(addresses, 1)}
        self._port = "" if port is None else f" match ip protocol 6 0xff match ip dport {port} 0xffff"
        self._leaf = leaf
        self._rules: dict[int, tuple[list[Link], LinkRule]] = {}
        self._last_handle = 0
        self._in_force: dict[Link, LinkRule] = {}
        self._devices: dict[str, dict[str, str]] = {}
        """sender -> address -> the device by which it reaches that address"""
        self._altered: Counter[Link] = Counter()
        """link -> how many packets were altered by trees of queues that have been removed by now"""
        self._seen: dict[Link, int] = {}
        """link -> how many packets the present trees of queues had altered when they were last counted"""
        self._gone: set[str] = set()
        self._lock = asyncio.Lock()

    async def shape(self, links: Iterable[Link], rule: LinkRule) -> int:
        """Apply a rule. Returns once it is in force, with a handle to undo it. Raises RemoteError."""
        async with self._lock:
            self._last_handle += 1
            self._rules[self._last_handle] = (list(links), rule)
            await self._settle()
            return self._last_handle

    async def release(self, handle: int) -> None:
        async with self._lock:
            del self._rules[handle]
            await self._settle()

    async def rebuilt(self, node: str) -> None:
        """Reapply the active rules after a node's network was recreated. Raises RemoteError."""
        async with self._lock:
            self._gone.discard(node)
            self._devices.pop(node, None)
            self._in_force = {link: rule for link, rule in self._in_force.items() if link[0] != node}
            await self._settle()

    def gone(self, node: str) -> None:
        """Mark the node's network, including its qdiscs, as gone until ``rebuilt`` is called."""
        self._gone.add(node)
        self._save_counts([node])

    async def altered(self) -> dict[Link, int]:
        """Count the packets altered so far, by link. Raises RemoteError."""
        async with self._lock:
            await self._count({src for src, _ in self._in_force})
            found = self._altered.copy()
            found.update(self._seen)
            return found

    def _wanted(self) -> dict[Link, LinkRule]:
        by_link: dict[Link, list[LinkRule]] = {}
        for links, rule in self._rules.values():
            for link in links:
                by_link.setdefault(link, []).append(rule)
        wanted = {link: together(rules) for link, rules in by_link.items()}
        leaves = Counter(src for src, _ in wanted)
        return {
            link: rule if self._mixes or leaves[link[0]] == 1 else replace(rule, duplicate_ppm=0)
            for link, rule in wanted.items()
        }

    async def _settle(self) -> None:
        """Update each machine's qdiscs to match the active rules, saving their packet counters first."""
        wanted = self._wanted()
        changed = {
            node
            for node in self._remotes
            if node not in self._gone and _of(wanted, node) != _of(self._in_force, node)
        }
        await self._count({node for node in changed if _of(self._in_force, node)})
        self._save_counts(changed)
        await asyncio.gather(*(self._rewrite(node, _of(wanted, node)) for node in changed))
        self._in_force = {link: rule for link, rule in wanted.items() if link[0] not in self._gone}

    async def _rewrite(self, node: str, rules: Mapping[str, LinkRule]) -> None:
        devices = await self._routes(node)
        by_device: dict[str, dict[int, tuple[str, int, str]]] = {device: {} for device in devices.values()}
        for peer, rule in rules.items():
            address = self._addresses[peer]
            if address in devices:
                match = f"match ip dst {address}/32{self._port}"
                leaf = self._leaf(rule)
                by_device[devices[address]][self._numbers[peer]] = (match, rule.rate_bytes_s, leaf)
        script = "set -e; "
        for device, leaves in by_device.items():
            script += f"tc qdisc del dev {device} root handle {HANDLE} 2>/dev/null || true; "
            script += f"{batch(tree(device, leaves))}; " if leaves else ""
        await run_on(self._remotes, self._gone, node, script)

    async def _routes(self, node: str) -> dict[str, str]:
        if node not in self._devices:
            peers = [address for name, address in self._addresses.items() if name != node]
            script = "; ".join(f"ip -o route get {address}" for address in peers)
            self._devices[node] = dict(_ROUTE.findall(await run_on(self._remotes, self._gone, node, script)))
        return self._devices[node]

    def _save_counts(self, nodes: Iterable[str]) -> None:
        for link in [link for link in self._seen if link[0] in nodes]:
            self._altered[link] += self._seen.pop(link)

    async def _count(self, nodes: Iterable[str]) -> None:
        asked = [node for node in nodes if node not in self._gone]
        texts = await asyncio.gather(
            *(run_on(self._remotes, self._gone, node, "tc -s qdisc show") for node in asked)
        )
        names = {number: name for name, number in self._numbers.items()}
        for node, text in zip(asked, texts, strict=True):
            if node in self._gone:
                continue
            for number, sent, dropped in _LEAF.findall(text):
                link = (node, names[int(number, 16)])
                if link in self._in_force:
                    self._seen[link] = altered(self._in_force[link], int(sent), int(dropped))


def _of(rules: Mapping[Link, LinkRule], node: str) -> dict[str, LinkRule]:
    return {dst: rule for (src, dst), rule in rules.items() if src == node}
