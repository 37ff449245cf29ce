"""Golden conversations: a text script drives cores by hand, and every effect is drawn in one line.

A script is a list of blocks, each a few commands, ``----`` and the lines they lead to. Blocks are separated by an
empty line; lines that begin with ``#`` are prose. A script that names a bug is run twice, and where the buggy cores
differ, their lines follow below ``++++``.

| command | does |
|---|---|
| ``bug NAME`` | plants this bug in every core of the second run |
| ``nodes N [setting=value ...]`` | starts n0, n1, ... with empty disks; settings are of RaftConfig |
| ``spare NODE`` | starts a node that is not a member yet |
| ``prepared NODE term=T vote=V log=1,1,2`` | gives one node this disk; comes before ``nodes`` |
| ``timer NODE NAME`` | makes the timer fire; all clocks move on by an election time-out |
| ``pass MS`` | moves all clocks on |
| ``stored NODE [TOKEN]`` | makes the node's writes durable (up to a token); releases effects that wait for them |
| ``deliver A>B [N]`` | delivers the link's messages in flight (the first N of them) in order |
| ``last A>B`` | delivers the newest message on the link before the others |
| ``copy A>B`` | duplicates the first message on the link; the copy goes behind the others |
| ``drop A>B [N]`` | loses messages; ``*`` for A or B means any node |
| ``request NODE CLIENT:ID TYPE [field=value ...]`` | sends a client's request; values are JSON, else strings |
| ``kill NODE`` / ``power-loss NODE`` | stops the node; its disk keeps what was written / what was durable |
| ``restart NODE`` | starts the node with what the disk kept |
| ``rot NODE`` | damages the snapshots on the node's disk |
| ``settle [NODE ...]`` | stores and delivers among these nodes until nothing is left; drops messages to other nodes |
| ``state [NODE ...]`` | draws the cores |
| ``quietly COMMAND`` | executes the command without drawing its effects |
"""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from pathlib import Path

import msgspec

from nodes import kernel
from nodes.kernel import Now, Persist, Receive, Reply, Request, Send, Start, Stored, Timer
from nodes.raft import messages as raft
from nodes.raft.config import RaftConfig
from nodes.raft.core import Raft
from nodes.raft.system import build_raft
from tests.disk import Disk
from tests.nodes.raft.interaction import drawing

SETTLE_MAX = 500


class ScriptError(Exception):
    """An impossible command in a script."""


@dataclass
class Member:
    """A core, its disk, and the effects that the host holds back for it."""

    name: str
    core: Raft | None = None
    disk: Disk = field(default_factory=Disk)
    """what survives a power loss"""
    written: list = field(default_factory=list)
    """writes that are not stored yet"""
    held: list = field(default_factory=list)
    stored: int = 0


class Conversation:
    """A cluster in which every step is a command. What happens is appended to ``lines``.

    ``build`` makes a core, as ``nodes.description.Build`` does.
    """

    def __init__(self, bug: str | None = None, build=build_raft) -> None:
        self.bug = bug
        self.build = build
        self.members: dict[str, Member] = {}
        self.flight: list[tuple[str, str, object]] = []
        self.lines: list[str] = []
        self.size = 0
        self.config: dict[str, int] = {}
        self.now = Now(0, 0)

    # --- commands -----------------------------------------------------------------------------------------

    def do(self, line: str) -> list[str]:
        """Execute one command, and return the lines that it adds."""
        name, *args = line.split()
        if name == "quietly":
            self.do(" ".join(args))
            return []
        command = getattr(self, "do_" + name.replace("-", "_"), None)
        if command is None:
            raise ScriptError(f"unknown command: {line}")
        self.lines = []
        command(*args)
        return self.lines

    def do_bug(self, name: str) -> None:
        pass

    def do_nodes(self, count: str, *settings: str) -> None:
        self.size = int(count)
        given = (setting.split("=") for setting in settings)
        self.config = {key: int(value) if value.isdigit() else value for key, value in given}
        for i in range(self.size):
            self.members.setdefault(f"n{i}", Member(f"n{i}"))
            self.start(self.members[f"n{i}"])

    def do_spare(self, name: str) -> None:
        self.members[name] = Member(name)
        self.start(self.members[name])

    def do_prepared(self, name: str, *args: str) -> None:
        """Set the content of a node's disk, before ``nodes``."""
        options = dict(arg.split("=") for arg in args)
        vote = options.get("vote")
        records: list = [raft.HardState(int(options["term"]), vote)]
        entries = []
        for at, term in enumerate(filter(None, options.get("log", "").split(",")), 1):
            # the same index and term is the same entry everywhere (Log Matching)
            request = {"type": "write", "key": "k", "value": at * 100 + int(term)}
            entries.append(raft.Entry(int(term), f"p{term}", at, request))
        if entries:
            records.append(raft.Entries(1, tuple(entries)))
        self.members[name] = Member(name, disk=Disk(records))

    def do_timer(self, name: str, timer: str) -> None:
        if timer == "election":
            self.do_pass(self.config.get("election_ms_min", RaftConfig().election_ms_min))
        self.feed(self.up(name), Timer(timer))

    def do_pass(self, ms: str | int) -> None:
        self.now = Now(self.now.monotonic_ns + int(ms) * drawing.MS, 0)

    def do_stored(self, name: str, token: str = "") -> None:
        member = self.up(name)
        if not member.written:
            self.say(member, "has nothing to store")
            return
        upto = int(token) if token else member.written[-1].token
        while member.written and member.written[0].token <= upto:
            member.disk.store(member.written.pop(0))
        member.stored = upto
        self.say(member, f"stored #{upto}")
        while member.held and member.held[0].after <= upto:
            self.release(member, member.held.pop(0))
        self.feed(member, Stored(upto))

    def do_deliver(self, link: str, count: str = "") -> None:
        for item in self.pick(link, count):
            self.flight.remove(item)
            self.arrive(*item)

    def do_last(self, link: str) -> None:
        item = self.pick(link, "")[-1]
        self.flight.remove(item)
        self.arrive(*item)

    def do_copy(self, link: str) -> None:
        item = self.pick(link, "1")[0]
        self.flight.append(item)
        self.lines.append(f"{item[0]} -> {item[1]} twice {drawing.message(item[2])}")

    def do_drop(self, link: str, count: str = "") -> None:
        for item in self.pick(link, count):
            self.flight.remove(item)
            self.lines.append(f"{item[0]} -> {item[1]} lost {drawing.message(item[2])}")

    def do_request(self, name: str, request: str, kind: str, *args: str) -> None:
        client, msg_id = request.split(":")
        fields = {}
        for arg in args:
            key, value = arg.split("=", 1)
            try:
                fields[key] = msgspec.json.decode(value)
            except msgspec.DecodeError:
                fields[key] = value
        self.feed(self.up(name), Request(client, int(msg_id), {"type": kind, **fields}))

    def do_kill(self, name: str) -> None:
        member = self.up(name)
        for effect in member.written:
            member.disk.store(effect)
        self.die(member, "is killed")

    def do_power_loss(self, name: str) -> None:
        member = self.up(name)
        lost = sum(len(effect.records) for effect in member.written)
        self.die(member, f"loses power, and {lost} records")

    def do_restart(self, name: str) -> None:
        self.start(self.members[name])

    def do_rot(self, name: str) -> None:
        self.members[name].disk.rot()
        self.say(self.members[name], "has no snapshot that can be read")

    def do_settle(self, *names: str) -> None:
        group = names or tuple(self.members)
        for _ in range(SETTLE_MAX):
            waiting = [n for n in group if self.members[n].core and self.members[n].written]
            if not waiting and not self.flight:
                return
            for name in waiting:
                self.do_stored(name)
            for item in list(self.flight):
                self.flight.remove(item)
                if item[0] in group and item[1] in group:
                    self.arrive(*item)
                else:
                    self.lines.append(f"{item[0]} -> {item[1]} lost {drawing.message(item[2])}")
        raise ScriptError("the conversation does not come to rest")

    def do_state(self, *names: str) -> None:
        for name in names or tuple(self.members):
            core = self.members[name].core
            self.lines.append(f"{name} {drawing.node(core) if core else 'is down'}")

    # --- the host -----------------------------------------------------------------------------------------

    def up(self, name: str) -> Member:
        member = self.members.get(name)
        if member is None or member.core is None:
            raise ScriptError(f"{name} is not up")
        return member

    def start(self, member: Member) -> None:
        names = tuple(f"n{i}" for i in range(self.size))
        member.core = self.build(member.name, names, self.bug, self.config)
        member.stored = 0
        self.feed(member, Start(tuple(member.disk.read())))

    def die(self, member: Member, how: str) -> None:
        self.say(member, how)
        for held in member.held:
            self.say(member, f"never says {drawing.effect(held)}")
        member.core, member.written, member.held = None, [], []

    def feed(self, member: Member, event: kernel.Event) -> None:
        assert member.core is not None
        self.perform(member, member.core.handle(event, self.now))

    def perform(self, member: Member, effects: list[kernel.Effect]) -> None:
        for effect in effects:
            after = getattr(effect, "after", None)
            if isinstance(effect, Persist):
                member.written.append(effect)
                self.say(member, drawing.effect(effect))
            elif after is not None and after > member.stored:
                member.held.append(effect)
                self.say(member, f"holds until #{after}: {drawing.effect(effect)}")
            elif isinstance(effect, Send | Reply):
                self.release(member, effect)
            elif not _is_known(effect) and getattr(effect, "kind", "") != "ready":  # other events imply it
                self.say(member, drawing.effect(effect))

    def release(self, member: Member, effect: Send | Reply) -> None:
        self.say(member, drawing.effect(effect))
        if isinstance(effect, Send):
            self.flight.append((member.name, effect.to, effect.message))

    def arrive(self, src: str, dst: str, message: object) -> None:
        self.lines.append(f"{dst} gets from {src} {drawing.message(message)}")
        member = self.members.get(dst) or Member(dst)
        if member.core is None:
            self.say(member, "is down")
        else:
            self.feed(member, Receive(src, message))

    def pick(self, link: str, count: str) -> list[tuple[str, str, object]]:
        src, dst = link.split(">")
        found = [f for f in self.flight if src in ("*", f[0]) and dst in ("*", f[1])]
        if not found:
            self.lines.append(f"nothing is in flight on {link}")
        return found[: int(count)] if count else found

    def say(self, member: Member, text: str) -> None:
        self.lines.append(f"{member.name} {text}")


def _is_known(effect: kernel.Effect) -> bool:
    """Return whether the entry lists the members with whom every conversation begins."""
    return isinstance(effect, kernel.Trace) and effect.kind == "members" and not effect.data["index"]


# --- scripts ------------------------------------------------------------------------------------------------


@dataclass
class Block:
    """A part of a script; prose has no commands. ``outputs``: lines of the sound run, and of the buggy run."""

    commands: list[str]
    outputs: list[list[str]]
    prose: list[str]


class Script:
    """A file of blocks. ``bug`` is the name given to its command ``bug``."""

    def __init__(self, path: Path, build=build_raft) -> None:
        self.path = path
        self.build = build
        self.text = path.read_text()
        self.blocks = [_block(part) for part in re.split(r"\n\s*\n", self.text.strip())]
        named = [c.split()[1] for b in self.blocks for c in b.commands if c.startswith("bug ")]
        self.bug = named[0] if named else None

    def play(self, bug: str | None) -> list[list[str]]:
        """Return the lines of each block."""
        conversation = Conversation(bug, self.build)
        played = []
        for block in self.blocks:
            out: list[str] = []
            for command in block.commands:
                try:
                    out += conversation.do(command)
                except (ScriptError, AssertionError, IndexError, KeyError, ValueError) as e:
                    raise ScriptError(f"{self.path.name}: {command!r} ({bug or 'sound'}): {e}") from e
            played.append(out)
        return played

    def render(self) -> str:
        """Return the text that the file should have."""
        sound = self.play(None)
        buggy = self.play(self.bug) if self.bug else sound
        parts = []
        for block, one, other in zip(self.blocks, sound, buggy, strict=True):
            lines = [*block.prose, *block.commands]
            if block.commands:
                lines += ["----", *one]
            if other != one:
                lines += [f"++++ {self.bug}", *other]
            parts.append("\n".join(lines))
        return "\n\n".join(parts) + "\n"


def _block(text: str) -> Block:
    prose, commands, outputs = [], [], []
    for line in text.splitlines():
        if line == "----" or line.startswith("++++"):
            outputs.append([])
        elif outputs:
            outputs[-1].append(line)
        elif line.startswith("#"):
            prose.append(line)
        else:
            commands.append(line)
    return Block(commands, outputs, prose)
