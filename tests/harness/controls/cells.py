"""The cells of the table. Each runs Splitbrain's command line once."""

from __future__ import annotations

import json
import signal
import subprocess
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any, NamedTuple

import yaml

from checkers import history
from checkers.faults import faults
from tests.harness.controls.compare import Claim, Result, compare
from tests.harness.controls.mechanisms import (
    CLOCK,
    DAMAGE,
    DISK_ERROR,
    KILL,
    LENGTH_S,
    MECHANISMS,
    PARTITION,
    POWER_LOSS,
    Mechanism,
    Observation,
    UnobservedError,
)
from tests.harness.controls.servers import SERVERS, Server
from tests.harness.controls.systems import observer

ROOT = Path(__file__).parents[3]
SYSTEMS = Path(observer.__file__).parent
START_S = 4
"""By then the server has data, and has answered the observer."""
FLAGS = (
    "--rate=20",
    "--concurrency=2n",
    "--option=init_timeout_s=120",
    "--option=checker={allowance_s: 0.2}",
)
"""The verdict does not matter here, so a run need not wait for recovery. A busy machine may start nodes slowly."""
REJECTED = 254
LIMIT_S, GRACE_S = 900, 30
"""when a command is interrupted, and how much later it is killed"""


class Outcome(NamedTuple):
    result: Result
    detail: str


@dataclass(frozen=True)
class FaultCell:
    """One fault on one server."""

    server: Server
    environment: str
    mechanism: Mechanism

    @property
    def name(self) -> str:
        return f"{self.server.name}/{self.environment}/{self.mechanism.name}"

    @property
    def obstacle(self) -> str:
        """Why the mechanism is not expected to reach the server; empty if it is."""
        if self.mechanism is PARTITION and self.server.nodes == 1:
            return "one node"
        if self.mechanism in (POWER_LOSS, DISK_ERROR) and self.environment == "docker":
            return "needs FUSE"
        return ""

    def run(self, splitbrain: Path, directory: Path, seed: int, options: Mapping[str, str]) -> Outcome:
        schedule = directory / "schedule.yaml"
        schedule.write_text(json.dumps({"format": 1, "faults": [self._fault(splitbrain)]}))
        command = [str(splitbrain), "test", *self._flags(), f"--schedule={schedule}", f"--seed={seed}"]
        command += (f"--option={name}={value}" for name, value in options.items())
        code, last_line = _execute(command, directory, cwd=directory)
        run = directory / "store" / "latest"
        if code == REJECTED and not run.exists():
            result = compare(Claim(False, last_line), None, is_reachable=not self.obstacle)
            return Outcome(result, f"Splitbrain: {last_line}")
        try:
            claim = _claim(run)
            sign = self.mechanism.sign(self.server, _observation(run))
        except (UnobservedError, FileNotFoundError) as e:
            return Outcome(Result.UNPROVEN, f"{e}; Splitbrain exited with {code}: {last_line}")
        result = compare(claim, sign, is_reachable=not self.obstacle)
        return Outcome(result, f"Splitbrain: {claim.text}; server: {sign.text}")

    @property
    def _stop_s(self) -> float:
        return START_S + (self.server.isolation_s if self.mechanism is PARTITION else LENGTH_S)

    def _fault(self, splitbrain: Path) -> dict[str, Any]:
        family, _, shape = self.mechanism.variant.partition(":")
        if self.mechanism is DAMAGE and not self.server.has_checksums:
            shape = "lost-sector"
        parameters = dict(self.mechanism.parameters)
        if self.mechanism is DAMAGE and _chooses_files(splitbrain):
            parameters |= {"file": self.server.file} if self.server.file else {"file_ppm": 500_000}
        # A replica would give the lost data back.
        nodes = self.server.nodes if self.mechanism is POWER_LOSS else 1
        return {
            "start_ms": round(START_S * 1000),
            "stop_ms": round(self._stop_s * 1000),
            "family": family,
            "shape": shape,
            "target": [f"n{number}" for number in range(nodes)],
            "parameters": parameters,
        }

    def _flags(self) -> list[str]:
        config = {POWER_LOSS: self.server.unsynced, CLOCK: self.server.verbose}.get(self.mechanism, {})
        # Later writes would hide a loss.
        time_limit_s = START_S + 1 if self.mechanism in (POWER_LOSS, DAMAGE) else self._stop_s + 1
        # These signs need an answer after the restart.
        quiet_s = 4 if self.mechanism in (KILL, POWER_LOSS) else 1
        return [
            f"--system={SYSTEMS / self.server.name}.py",
            f"--env={self.environment}",
            f"--nodes={self.server.nodes}",
            f"--workload={self.server.workload}",
            f"--time-limit={time_limit_s}",
            f"--quiet={quiet_s}",
            f"--option=config={json.dumps(config)}",
            *FLAGS,
        ]


@dataclass(frozen=True)
class PairCell:
    """The campaign that runs a server with a safe and an unsafe setting."""

    server: Server
    environment: str = "process"

    @property
    def name(self) -> str:
        return f"{self.server.name}/{self.environment}/pair"

    def run(self, splitbrain: Path, directory: Path, _seed: int, options: Mapping[str, str]) -> Outcome:
        """The campaign chooses its own seeds."""
        campaign = ROOT / "examples" / "controls" / f"{self.server.name}.yaml"
        if options:
            fields = yaml.safe_load(campaign.read_bytes())
            for defaults in (group["defaults"] for group in fields["runs"]):
                defaults["options"] = {**defaults["options"], **options}
            campaign = directory / campaign.name
            campaign.write_text(json.dumps(fields))
        command = [str(splitbrain), "run", str(campaign)]
        code, last_line = _execute(command, directory, cwd=ROOT)
        result = {0: Result.CAUGHT, 1: Result.DISAGREES}.get(code, Result.UNPROVEN)
        return Outcome(result, last_line)


Cell = FaultCell | PairCell
CELLS: tuple[Cell, ...] = (
    *(
        FaultCell(server, environment, mechanism)
        for server in SERVERS
        for environment in server.environments
        for mechanism in MECHANISMS
    ),
    *map(PairCell, SERVERS),
)


@cache
def _chooses_files(splitbrain: Path) -> bool:
    """Return whether a schedule can choose the file to damage. Up to 0.8.0, it is always the largest."""
    listing = subprocess.run([splitbrain, "list", "nemeses", "disk"], capture_output=True, check=True)
    return b"file_ppm" in listing.stdout


def _execute(command: Sequence[str], directory: Path, cwd: Path) -> tuple[int, str]:
    """Run Splitbrain with its store and its output in ``directory``. Return its exit code and its conclusion."""
    log = directory / "output.log"
    arguments = [*command, f"--store={directory / 'store'}"]
    with (
        log.open("wb") as output,
        subprocess.Popen(
            arguments, cwd=cwd, stdin=subprocess.DEVNULL, stdout=output, stderr=output
        ) as process,
    ):
        for limit_s, number in ((LIMIT_S, signal.SIGINT), (GRACE_S, signal.SIGKILL)):
            try:
                process.wait(limit_s)
            except subprocess.TimeoutExpired:
                process.send_signal(number)
    text = log.read_text(errors="replace")
    return process.returncode, text.partition("\nreport: ")[0].strip().rpartition("\n")[2]


def _claim(run: Path) -> Claim:
    recorded = faults(history.read(run / "history.jsonl"))
    if not recorded or recorded[0].stop is None:
        raise UnobservedError("the run did not complete its fault")
    [fault] = recorded
    text = "took effect" if fault.took_effect else f"no effect ({fault.idle or 'no reason given'})"
    places = [f" on {file['path']} at {file['offset']}" for file in fault.detail.get("files", {}).values()]
    return Claim(fault.took_effect, text + "".join(places))


def _observation(run: Path) -> Observation:
    node = run / "nodes" / observer.NODE
    lines = (node / observer.FILE).read_text().splitlines()
    attempts = sorted(map(json.loads, lines), key=lambda attempt: attempt["time"])
    answers = [attempt for attempt in attempts if "error" not in attempt]
    if not answers:
        raise UnobservedError(f"the server never answered: {attempts[-1]['error']}")
    log = (node / "stderr.log").read_text(errors="replace")
    failures = [attempt["time"] for attempt in attempts if "error" in attempt]
    return Observation(answers, log, attempts[-1]["time"] - answers[-1]["time"], failures)
