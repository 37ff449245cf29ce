"""Network partitions with iptables: each node's machine drops packets from the nodes that are cut off from it.

Each node has one chain, by default ``SPLITBRAIN``, to which ``INPUT`` jumps first. Every change replaces the whole
chain atomically with ``iptables-restore``, on all machines in parallel. A one-way partition has a rule on the
receiving side only. Nodes that also have IPv6 addresses get the same chain in ``ip6tables``.

The rules' drop counters are the evidence that a partition had an effect.
"""

from __future__ import annotations

import asyncio
import re
from collections import Counter
from collections.abc import Collection, Container, Iterable, Mapping

from harness.live.remote.port import Remote, RemoteError, checked
from nemeses.port import Link

CHAIN = "SPLITBRAIN"
ENDING_S, ENDING_POLLS = 1.0, 50
"""When a command on a node's machine fails, the node may have ended. So the harness waits up to ``ENDING_S`` seconds
for the report of the node's end, and looks for it ``ENDING_POLLS`` times."""
IPV4, IPV6 = "iptables", "ip6tables"
"""the names with which the programs for each version of IP begin"""
RESTORE_FLAGS = "--noflush --wait=5"
RESTORE = f"{IPV4}-restore {RESTORE_FLAGS}"
NOT_ICMPV6 = " ! -p ipv6-icmp"
"""The kernel's own discovery of neighbours and routers passes, as ARP does. It would count as a dropped message."""

# a rule of the chain as `iptables-save -c` prints it
_RULE = re.compile(rf"\[(\d+):\d+\] -A {CHAIN}\S* -s ([0-9a-f.:]+)\b.* -j DROP")


class Firewall:
    """The iptables rules that partition the nodes.

    ``remotes`` maps each node to a root shell in its network namespace, and ``addresses`` to its IP address, or
    to several with commas between them. ``ipv6`` has the IPv6 address of each node, if they have any. ``chains``
    names the chain of each node whose network namespace other runs may use too.

    If ``ports`` (each node's listening port) are given, only packets to that port are dropped, which allows one-way
    partitions. This works only if nodes send all messages over connections that they initiated. Without ``ports``,
    TCP acknowledgements are dropped too, so a one-way partition soon stalls both directions.
    """

    def __init__(
        self,
        remotes: Mapping[str, Remote],
        addresses: Mapping[str, str],
        ports: Mapping[str, int] | None = None,
        ipv6: Mapping[str, str] | None = None,
        chains: Mapping[str, str] | None = None,
    ) -> None:
        self.remotes = remotes
        self._addresses = addresses
        self._names = {at: name for name, several in addresses.items() for at in several.split(",")}
        self._ipv6 = ipv6 or {}
        self._names |= {at: name for name, at in self._ipv6.items()}
        self._tools = (IPV4, IPV6) if ipv6 else (IPV4,)
        self._cuts: dict[int, list[Link]] = {}
        self._last_handle = 0
        self._in_force: dict[str, list[str]] = {name: [] for name in addresses}
        """receiving node -> the nodes whose packets its chain drops"""
        self._refused: Counter[Link] = Counter()
        """link -> how many packets were dropped by rules that have been removed by now"""
        self._seen: dict[str, Counter[Link]] = {}
        """receiving node -> link -> how many packets the present rules had dropped when they were last counted"""
        self.ports = ports or {}
        self._matches = {node: f" -p tcp -m tcp --dport {port}" for node, port in self.ports.items()}
        self._epochs: Counter[str] = Counter()
        self._chains = chains or {}
        self._gone: set[str] = set()
        """nodes whose network does not exist now"""
        self._lock = asyncio.Lock()

    async def open(self) -> None:
        """Create the iptables chain on every machine. Raises RemoteError."""
        await self._everywhere(
            {node: f"{self._chain(node, [])} && {self._jump(node)}" for node in self.remotes}
        )

    async def close(self) -> None:
        """Remove all rules and chains. Raises RemoteError."""
        await self._everywhere({node: clear(self._chain_name(node)) for node in self.remotes})

    async def cut(self, links: Iterable[Link]) -> int:
        """Drop the packets of these links. Returns once all rules are in force, with a handle to undo the cut."""
        async with self._lock:
            self._last_handle += 1
            self._cuts[self._last_handle] = list(links)
            await self._settle()
            return self._last_handle

    async def release(self, handle: int) -> None:
        async with self._lock:
            del self._cuts[handle]
            await self._settle()

    async def rebuilt(self, node: str) -> None:
        """Reinstall the iptables chain and rules after a node's network was recreated, as by a container restart."""
        async with self._lock:
            self._gone.discard(node)
            self._epochs[node] += 1
            self._in_force[node] = []
            script = f"{self._chain(node, self._wanted()[node])} && {self._jump(node)}"
            await asyncio.to_thread(checked, self.remotes[node], script, repeatable=True)
            self._in_force[node] = self._wanted()[node]
            self._epochs[node] += 1

    def epochs(self) -> dict[str, int]:
        """Return a number for each node that has a network. It changes whenever that network or its addresses do."""
        return {node: self._epochs[node] for node in self.remotes if node not in self._gone}

    def addresses_of(self, node: str) -> list[str]:
        return self._addresses[node].split(",")

    async def moved(self, node: str, addresses: str) -> None:
        """Note a node's new addresses, and make the partitions that are in force follow it."""
        async with self._lock:
            self._epochs[node] += 1
            self._addresses = {**self._addresses, node: addresses}
            self._names |= dict.fromkeys(addresses.split(","), node)
            await self._settle(stale=[other for other, sources in self._in_force.items() if node in sources])

    def gone(self, node: str) -> None:
        """Mark the node's network, including its rules, as gone until ``rebuilt`` is called."""
        self._gone.add(node)
        self._refused.update(self._seen.pop(node, ()))

    async def refused(self) -> dict[Link, int]:
        """Count the packets dropped so far, by link."""
        async with self._lock:
            await self._count(node for node, sources in self._in_force.items() if sources)
            now = self._refused.copy()
            for counts in self._seen.values():
                now.update(counts)
            return now

    async def run(self, script: str, nodes: Container[str]) -> dict[str, str]:
        """Run a script in the network of each of these nodes that has one now, and return its outputs."""
        return await self._everywhere({node: script for node in self.remotes if node in nodes})

    def _wanted(self) -> dict[str, list[str]]:
        cut = {link for links in self._cuts.values() for link in links if link[0] in self._addresses}
        return {node: sorted(src for src, dst in cut if dst == node) for node in self._in_force}

    def restore(self, lines: Iterable[str]) -> str:
        """Return a shell command that applies these changes to the filter table, for each version of IP."""
        changes = list(lines)
        return " && ".join(restore(tool, changes) for tool in self._tools)

    def _chain_name(self, node: str) -> str:
        return self._chains.get(node, CHAIN)

    def _chain(self, node: str, sources: Collection[str]) -> str:
        """Return a shell command that replaces the chain's rules with one DROP rule for each of these nodes."""
        return " && ".join(restore(tool, self._rules(tool, node, sources)) for tool in self._tools)

    def _rules(self, tool: str, node: str, sources: Collection[str]) -> list[str]:
        chain, port = self._chain_name(node), self._matches.get(node, "")
        addresses, match = (self._addresses, port) if tool == IPV4 else (self._ipv6, NOT_ICMPV6)
        drops = (f"-A {chain} -s {addresses[source]}{match} -j DROP" for source in sources)
        return [f":{chain} - [0:0]", *drops]

    def _jump(self, node: str) -> str:
        jump = f"INPUT -j {self._chain_name(node)}"
        each = (f"{{ {tool} -w 5 -C {jump} 2>/dev/null || {tool} -w 5 -I {jump}; }}" for tool in self._tools)
        return " && ".join(each)

    async def _settle(self, stale: Container[str] = ()) -> None:
        """Update each machine's chain to match the active partitions, saving its drop counters first."""
        wanted = self._wanted()
        changed = [n for n, sources in wanted.items() if sources != self._in_force[n] or n in stale]
        await self._count(n for n in changed if self._in_force[n])
        for node in changed:
            self._refused.update(self._seen.pop(node, ()))
        await self._everywhere({node: self._chain(node, wanted[node]) for node in changed})
        for node in changed:
            self._in_force[node] = wanted[node]

    async def _count(self, nodes: Iterable[str]) -> None:
        saved = "; ".join(f"{tool}-save -c -t filter" for tool in self._tools)
        listing = await self._everywhere(
            {node: f"{{ {saved}; }} | grep 'A {self._chain_name(node)} ' || true" for node in nodes}
        )
        for node, text in listing.items():
            if node not in self._gone:
                seen = self._seen[node] = Counter()
                for packets, address in _RULE.findall(text):
                    seen[self._names[address], node] += int(packets)

    async def _everywhere(self, scripts: Mapping[str, str]) -> dict[str, str]:
        nodes = [node for node in scripts if node not in self._gone]
        done = await asyncio.gather(
            *(run_on(self.remotes, self._gone, node, scripts[node]) for node in nodes)
        )
        return dict(zip(nodes, done, strict=True))


def restore(tool: str, lines: Iterable[str]) -> str:
    """Return a shell command that applies these changes to the filter table of ``IPV4`` or ``IPV6`` at once."""
    text = "\\n".join(["*filter", *lines, "COMMIT", ""])
    return f"printf '{text}' | {tool}-restore {RESTORE_FLAGS}"


async def run_on(remotes: Mapping[str, Remote], gone: Container[str], node: str, script: str) -> str:
    """Run a script on a node's machine and return its output; empty if the node ends meanwhile."""
    try:
        return (await asyncio.to_thread(checked, remotes[node], script, repeatable=True)).text
    except RemoteError, KeyError:
        for _ in range(ENDING_POLLS):
            if node in gone:
                return ""
            await asyncio.sleep(ENDING_S / ENDING_POLLS)
        raise


def clear(chain: str) -> str:
    """Return a shell command that removes a chain and all jumps to it, even if only some exist."""
    return (
        f"while iptables -w 5 -D INPUT -j {chain} 2>/dev/null; do :; done; "
        f"iptables -w 5 -F {chain} 2>/dev/null; iptables -w 5 -X {chain} 2>/dev/null; true"
    )
