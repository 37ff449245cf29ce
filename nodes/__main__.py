"""``python -m nodes SYSTEM --data DIR``: run one node of a reference system.

By default the node speaks Maelstrom's protocol on stdin and stdout. With ``--tcp`` it connects directly to its peers
and opens a port for clients, who all need the cluster's secret. Every flag has an environment variable:
``--client-port`` is ``SPLITBRAIN_CLIENT_PORT``.
"""

from __future__ import annotations

import argparse
import asyncio
import gc
import importlib
import os
import signal
import sys
import traceback
from collections.abc import Callable
from contextlib import nullcontext
from pathlib import Path
from typing import Any, NamedTuple, NoReturn

import msgspec

from nodes.channel import Channel
from nodes.description import System, one
from nodes.maelstrom import FAILED, MaelstromNode
from nodes.sampling import Sampler
from nodes.startup import Settings
from nodes.systems import ALIASES, SYSTEMS
from nodes.tcp.settings import TcpConfig, add_arguments, config_of, from_environment
from splitbrain_io.errors import USAGE
from splitbrain_io.platforms import is_linux


class Parser(argparse.ArgumentParser):
    def error(self, message: str) -> NoReturn:
        """Exit with a one-line error message, omitting the usage text."""
        self.exit(2, f"{self.prog}: {message}\n")


class Options(NamedTuple):
    """The parsed command line. If ``tcp`` is None, the node uses stdin and stdout."""

    settings: Settings
    tcp: TcpConfig | None


def parse(arguments: list[str] | None) -> Options:
    """Parse the arguments. Exits with status 2 and one line on bad usage."""
    parser = Parser(prog="python -m nodes", description=__doc__)
    parser.add_argument(
        "system", help=f"{', '.join(sorted(SYSTEMS))}, or a Python file that defines a protocol"
    )
    parser.add_argument(
        "--data",
        required=True,
        metavar="DIR",
        help="directory for the node's log; {node} is replaced by the node's name",
    )
    parser.add_argument("--bug", help="enable a planted bug")
    parser.add_argument("--config", default="{}", metavar="JSON", help="the system's parameters, as JSON")
    parser.add_argument(
        "--trace", type=Path, metavar="FILE", help="write state transitions to this file as JSON lines"
    )
    parser.add_argument("--seed", type=int, help="seed for randomized timeouts; default: system entropy")
    parser.add_argument(
        "--signing-keys", type=Path, metavar="DIR", help="key directory, for systems that sign their messages"
    )
    parser.add_argument(
        "--power",
        action="store_true",
        help="for test harnesses: track what is synced, and allow disk faults to be injected",
    )
    add_arguments(parser)
    try:
        from_environment(parser, os.environ)
    except ValueError as e:
        parser.error(str(e))
    given = parser.parse_args(arguments)
    try:
        system = (
            ALIASES[name].load()
            if (name := given.system) in ALIASES
            else SYSTEMS.get(name) or from_file(name)
        )
        config = parameters(given.config)
        system.check(given.bug, config)
        settings = Settings(
            build=lambda node_id, members, spares: system.core(node_id, members, spares, given.bug, config),
            messages=system.messages,
            records=system.records,
            data=given.data,
            seed=int.from_bytes(os.urandom(8), "big") if given.seed is None else given.seed,
            trace=given.trace,
            power=given.power,
            log=system.log(given.bug),
            joins="add_member" in system.requests or system.discovers(config),
            logged=system.logged,
            signing_keys=given.signing_keys,
            lies=system.lies,
            roles=system.roles,
            gauges=system.gauges,
            asked_together=system.answers is not one,
        )
        tcp = config_of(given, os.environ)
    except ValueError as e:
        parser.error(str(e))
    if tcp is not None and system.make_keys is not None and given.signing_keys is None and not given.power:
        parser.error(
            f"{given.system} needs --signing-keys DIR, or anyone could sign as any node; "
            "`python -m nodes.bft.keys` writes Tendermint's"
        )
    return Options(settings, tcp)


def from_file(name: str) -> System:
    """Load a protocol that is not installed. Raises ValueError."""
    from nodes.system_file import system_in  # noqa: PLC0415 (installed protocols start without it)
    from splitbrain_loader.names import users_first  # noqa: PLC0415

    with users_first():
        system = system_in(name)
    if system is None:
        known = ", ".join(sorted(SYSTEMS))
        raise ValueError(
            f"argument system: invalid choice: {name!r} (choose from {known}, or a Python file that defines "
            "a System)"
        )
    return system


def parameters(text: str) -> dict[str, Any]:
    """Parse a system's parameters from JSON. Raises ValueError."""
    try:
        return msgspec.json.decode(text, type=dict[str, Any])
    except msgspec.MsgspecError as e:
        raise ValueError(f"--config: expected a JSON object, got {text!r}: {e}") from e


def log(line: str) -> None:
    sys.stderr.write(line + "\n")
    sys.stderr.flush()


async def serve(settings: Settings) -> int:
    """Run the node until its input ends or a fatal error occurs. Return the exit status."""
    loop = asyncio.get_running_loop()
    done: asyncio.Future[int] = loop.create_future()

    def exit_with(status: int) -> None:
        if not done.done():
            done.set_result(status)

    def defect(_: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
        """Stop the node on an unhandled exception."""
        error = context.get("exception")
        if error is not None:
            log("".join(traceback.format_exception(error)).rstrip())
        log(f"{type(error).__name__}: {error}" if error is not None else str(context["message"]))
        exit_with(FAILED)

    loop.set_exception_handler(defect)
    channels: list[Channel] = []
    node = MaelstromNode(settings, channels, log, exit_with)
    loop.add_signal_handler(signal.SIGTERM, node.drain)
    channels.append(Channel(0, 1, node.line, lambda: exit_with(0), node.tracer.flush))
    try:
        return await done
    finally:
        for channel in channels:
            channel.close()
            if channel.dropped:
                log(f"{channel.dropped} output lines were dropped because nothing read them")


def run(config: TcpConfig, settings: Settings) -> int:
    """Run a node over TCP, on uvloop where it is installed."""
    from nodes.tcp.node import serve as serve_tcp  # noqa: PLC0415  a node on stdio starts without it

    sampled = nullcontext() if config.profile is None else Sampler(config.profile)
    with sampled, asyncio.Runner(loop_factory=_loop_factory()) as runner:
        return runner.run(serve_tcp(config, settings))


def _loop_factory() -> Callable[[], asyncio.AbstractEventLoop] | None:
    try:
        uvloop = importlib.import_module("uvloop")
    except ImportError:
        return None
    return uvloop.new_event_loop  # type: ignore[no-any-return]


def main(arguments: list[str] | None = None) -> int:
    asked = parse(arguments)
    if not is_linux():
        log("python -m nodes needs Linux")
        return USAGE
    gc.freeze()
    try:
        if asked.tcp is not None:
            return run(asked.tcp, asked.settings)
        return asyncio.run(serve(asked.settings))
    except OSError as e:
        log(f"python -m nodes: {e}")
        return FAILED
    except KeyboardInterrupt:
        return 130


if __name__ == "__main__":
    # os._exit does not wait for other threads: one may be in fdatasync on a disk that hangs
    status = main()
    sys.stdout.flush()
    os._exit(status)
