"""A system in ten lines: a file with an ``image`` (or a ``command``), a ``port``, and a ``Client`` that blocks.

    image, port = "kvd", 9000

    class Client:
        def open(self, host, port): ...
        def invoke(self, op): ...
        def close(self): ...

harness/systems/user_client.py sends its requests. The file may have more functions for its cluster, which block as
well: docs/your-system.md lists them.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import Any

from harness.errors import UsageError, one_line
from harness.systems import mcp
from harness.systems.port import Adapter, Client, Event, Place, UnknownError, blame, role
from harness.systems.user_client import LeanClient, apart

REQUESTS = ("read", "write", "cas")
PARTS = ("open", "invoke", "close")
HOOKS = ("setup", "ready", "leads", "clock", "repair")
TOLD = ("config", "workload", "histories", "folders")
"""names of values that are passed to each hook that has a parameter of that name"""


class Lean(Adapter):
    """An adapter made from a file with a ``Client``. Raises ValueError, one line, if the file lacks something."""

    def __init__(self, name: str, held: Mapping[str, Any]) -> None:
        self.name = name
        made = held["Client"]
        missing = [part for part in PARTS if not callable(getattr(made, part, None))]
        if missing:
            raise ValueError(f"class Client has no {', '.join(missing)}; expected {', '.join(PARTS)}")
        hooks = {hook: held[hook] for hook in HOOKS if hook in held}
        for hook, function in hooks.items():
            if not callable(function):
                raise ValueError(f"{hook}: expected a function, got {function!r}")  # noqa: TRY004  as below
        if any(map(inspect.iscoroutinefunction, (*(getattr(made, p) for p in PARTS), *hooks.values()))):
            raise ValueError(
                "class Client is asynchronous; expected functions that block, or a whole ADAPTER"
            )
        self._make: Callable[[], Any] = made
        self._hooks: Mapping[str, Callable[..., Any]] = hooks
        self._wants = {hook: _parameters(function) & set(TOLD) for hook, function in hooks.items()}
        port = held.get("port")
        if not isinstance(port, int):
            raise ValueError(  # noqa: TRY004  one kind of refusal
                f"port: expected the number of the port that clients dial, got {port!r}"
            )
        self._port = port
        self._command = held.get("command")
        if self._command is not None and not callable(self._command) and not isinstance(self._command, list):
            raise ValueError("command: expected a list of words, or a function of the place that gives one")
        self.image = str(held.get("image", ""))
        wanted: Iterable[str] = held.get("requests", REQUESTS)
        self.requests = frozenset(wanted)
        self.programs = tuple(held.get("programs", ()))
        self.packages = tuple(held.get("packages", ()))
        here = Path(held.get("__file__", "")).parent
        self._files = {str(to): here / path for to, path in dict(held.get("files", {})).items()}
        self.restart_s = held.get("restart_s")
        if self.restart_s is not None and not (type(self.restart_s) in (int, float) and self.restart_s >= 0):
            raise ValueError(f"restart_s: expected seconds, got {self.restart_s!r}")
        self.helpers = held.get("helpers", 0)
        if type(self.helpers) is not int or self.helpers < 0:
            raise ValueError(f"helpers: expected a number of nodes, got {self.helpers!r}")
        self._unsure = _exceptions(held.get("unsure", ()))
        self.settings = held.get("settings", {})
        if not isinstance(self.settings, Mapping):
            raise ValueError("settings: expected a mapping of names to what they do")  # noqa: TRY004  as above

    def runs(self, *, inside: bool, image: str) -> None:
        if not inside and self._command is None:
            raise ValueError(
                f"system: {self.name} has no command; expected one, or --env docker with its image"
            )
        if inside and not (image or self.image):
            if not (self.packages or self._files):
                raise ValueError(
                    f"system: {self.name} names no image, packages or files to make one of; expected --image NAME"
                )
            if self._command is None:
                raise ValueError(
                    f"system: {self.name} has no command; an image made of packages and files has none"
                )

    def command(self, place: Place) -> list[str]:
        if self._command is None:
            return []
        try:
            given = self._command(place) if callable(self._command) else self._command
            return [str(word) for word in given]
        except Exception as e:
            raise UsageError(one_line(f"adapter {self.name}: {blame('command', e)}")) from e

    def files(self, config: Mapping[str, Any]) -> Mapping[str, Path]:
        del config
        return self._files

    def clocks(self, config: Mapping[str, Any]) -> tuple[str, ...]:
        """Return the programs that must obey libfaketime for clock faults to be possible: those that the file names.

        If the file names none, clock faults are possible only if the members report their clocks. If they do not, the
        result is ``("",)``: no program has an empty name, so clock faults are refused.
        """
        del config
        return self.programs or (() if self.tells_clock() else ("",))

    def tells_clock(self) -> bool:
        return "clock" in self._hooks

    async def clock(self, client: Client) -> int | None:
        """Call the function ``clock`` of the user's file, which returns seconds since 1970."""
        if not self.tells_clock():
            return None
        assert isinstance(client, LeanClient)
        told = await self._run_hook("clock", *client.door)
        return int(float(told) * 10**9)

    def port(self) -> int:
        return self._port

    def client(self, place: Place) -> Client:
        told: dict[str, Any] = {"config": place.config} if self.settings else {}
        if not callable(getattr(self._make, "workload", None)):  # do not replace a method of that name
            told["workload"] = place.workload
        told["members"] = {name: place.door(self.port(), name) for name in place.addresses}
        if place.histories is not None:
            told["histories"] = place.histories
        return LeanClient(self._make, place.door(self.port()), told, self._unsure)

    async def _call(self, hook: str, places: Mapping[str, Place], *arguments: Any) -> Any:
        """Call a function of the user's file with ``arguments`` and those values of ``TOLD`` that it has parameters
        for.
        """
        place = next(iter(places.values()))
        folders = {name: one.folder for name, one in places.items()}
        told = {name: folders if name == "folders" else getattr(place, name) for name in self._wants[hook]}
        return await self._run_hook(hook, *arguments, **told)

    async def _run_hook(self, hook: str, *arguments: Any, **keywords: Any) -> Any:
        """Run a function of the client file in a thread. Exceptions listed in ``unsure`` become UnknownError."""
        try:
            return await apart(lambda: self._hooks[hook](*arguments, **keywords))
        except self._unsure as e:
            raise UnknownError(f"{type(e).__name__}: {e}") from e

    async def setup(self, places: Mapping[str, Place]) -> None:
        if "setup" in self._hooks:
            await self._call("setup", places, self._doors(places))

    async def repair(self, places: Mapping[str, Place]) -> Iterable[str]:
        if "repair" not in self._hooks:
            return ()
        again = await self._call("repair", places, self._doors(places))
        return (again,) if isinstance(again, str) else tuple(again or ())

    def _doors(self, places: Mapping[str, Place]) -> dict[str, tuple[str, int]]:
        return {name: place.door(self.port()) for name, place in places.items()}

    async def probe(self, place: Place, client: Client) -> list[Event]:
        """Call the functions ``ready`` and ``leads`` of the user's file, if it has them. ``leads`` may return the
        term of a leader.
        """
        del client
        if place.helper:
            return [Event("ready", {"ready": True})]
        door, events = place.door(self.port()), []
        if "ready" in self._hooks:
            events.append(
                Event("ready", {"ready": bool(await self._call("ready", {place.name: place}, *door))})
            )
        if "leads" in self._hooks:
            leads = await self._call("leads", {place.name: place}, *door)
            term = 0 if isinstance(leads, bool) else int(leads or 0)  # True: a leader without a term
            events.append(role(leads=leads is not False and leads is not None, term=term))
        return events

    def formed(self, seen: Mapping[str, Mapping[str, dict[str, Any]]]) -> bool:
        return "ready" not in self._hooks or all(
            events.get("ready", {}).get("ready") for events in seen.values()
        )


def _parameters(function: Callable[..., Any]) -> set[str]:
    """Return the names of a function's parameters; none if Python does not know them."""
    try:
        return set(inspect.signature(function).parameters)
    except (TypeError, ValueError):
        return set()


def _exceptions(given: Any) -> tuple[type[Exception], ...]:
    """Check the exceptions that leave the outcome of a request unknown. Raises ValueError for anything else."""
    found = tuple(given) if isinstance(given, list | tuple) else (given,)
    for one in found:
        if not (isinstance(one, type) and issubclass(one, Exception)):
            raise ValueError(f"unsure: expected exceptions, as in (pymysql.MySQLError,), got {one!r}")  # noqa: TRY004
    return found


def adapter_of(path: Path, held: Mapping[str, Any]) -> Adapter | None:
    """Make the adapter of a file: its ADAPTER, or one from its Client or MCP server; None if the file has none of
    these.

    Raises ValueError.
    """
    found = held.get("ADAPTER")
    if isinstance(found, Adapter):
        return found
    if "server" in held and "Client" not in held:
        held = mcp.client_file(held)
    return Lean(path.stem, held) if "Client" in held and "ADAPTER" not in held else None
