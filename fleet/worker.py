"""Takes tasks from the board and runs a command for each: ``splitbrain fleet work -- CMD``.

The task is passed in environment variables. The command's output is the task's result; exit status 0 means success.
If the board cannot store all of that output, the task fails.

| variable | what |
|---|---|
| `FLEET_TASK`, `FLEET_WHAT` | the task's name, and what is to be done |
| `FLEET_TOKEN` | the fencing token: greater than that of any earlier claim of the task |
| `FLEET_TRY` | the number of the attempt, starting at 1 |
| `FLEET_RESULTS` | the path of a JSON file with the result of each task that this one depends on, by name |
"""

from __future__ import annotations

import errno
import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from math import inf
from pathlib import Path
from typing import IO, Any

from fleet.client import LEASE_S, Claim, Fleet
from fleet.errors import MALFORMED, NO_SUCH_TASK, PRECONDITION_FAILED, Refused, Unknown
from fleet.lease_renewal import renewing
from fleet.leased import EXPIRED, LeasedCommand, LostError
from fleet.session import REQUEST_MAX
from fleet.settings import TRIES, may_try_again, with_seconds
from fleet.watchdog import now

WAIT_S = 20.0
"""how long one ``claim`` request of a worker waits for a ready task"""
PATIENCE_S = 600.0
"""How long a worker retries while the fleet is unreachable, before it exits."""
RELEASE_TIMEOUT_S = 2.0
"""How long a worker that is shutting down tries to release its task."""
HISTORY_MAX = 10_000
TAIL_MAX = 4000
"""How many characters at the end of each stream of a failed command are stored."""
SHOWN_MAX = 80
"""Maximum length of the excerpt of a result in the worker's log."""


class Worker:
    """A loop that claims tasks and runs a command for each. A task is abandoned after ``tries`` failures.

    ``connect(seconds)`` must return a client that retries each request for that long.

    A claim counts as a try only once the worker has confirmed it. A task whose timeout is too short for that would
    neither start nor fail. So after such a loss, the next claim counts at once.
    """

    def __init__(
        self,
        connect: Callable[[float], Fleet],
        command: Sequence[str],
        environment: Mapping[str, str],
        log: Callable[[str], None],
        *,
        name: str,
        lease_s: float = LEASE_S,
        tries: int = TRIES,
    ) -> None:
        self.name = name
        self._connect = connect
        self._fleet = connect(PATIENCE_S)
        self._command = command
        self._environment = environment
        self._log = log
        self._lease_s = lease_s
        self._tries = tries
        self._confirms = True

    def run(self, *, until_done: bool) -> dict[str, int]:
        """Claim and execute tasks until interrupted.

        With ``until_done``, stop once no task is ready, in progress or in its backoff. Return the number of tasks in
        each state.
        """
        wait = 1.0 if until_done else WAIT_S
        while True:
            task = self._fleet.claim(
                holder=self.name, wait_s=wait, lease_s=self._lease_s, confirm=self._confirms
            )
            self._confirms = True
            if task:
                try:
                    self.work(task)
                except BaseException as e:
                    if not isinstance(e, Refused) or e.code != NO_SUCH_TASK:
                        self._release(task)
                        raise
                    self._log(f"{task.name}: stopped, because the task was cancelled and purged")
                continue
            board = self._fleet.brief_tasks(limit=1)
            counts: dict[str, int] = board["counts"]
            if until_done and not counts["ready"] + counts["claimed"] + board.get("delayed", 0):
                return counts

    def work(self, task: Claim) -> None:
        """Run the command for a task, and report the outcome."""
        with (
            tempfile.TemporaryDirectory(prefix="fleet-") as directory,
            tempfile.TemporaryFile() as output,
            tempfile.TemporaryFile() as errors,
        ):
            results = Path(directory, "results.json")
            details, deadline = self._prepare(task, results)
            try:
                status = self._run_command(task, details, deadline, results, output, errors)
            except LostError as e:
                if not self._was_given_up(task, details, stopped=True):
                    self._log(f"{task.name}: stopped, {e}")
                    if str(e) == EXPIRED:
                        self._give_back(task)
                    else:
                        self._keep_output(task, details, tail(output), tail(errors))
            else:
                if status is None:
                    return
                with renewing(self._fleet, task, self._lease_s):
                    was_given_up = self._was_given_up(task, details, stopped=False)
                if not was_given_up:
                    self._report(task, details, status, output, errors)

    def _prepare(self, task: Claim, results: Path) -> tuple[dict[str, Any], float]:
        """Return a task's fields and deadline, and write the results of its dependencies to a JSON file."""
        with renewing(self._fleet, task, self._lease_s):
            reply = self._fleet.request("task", name=task.name)
            details = with_seconds(reply["task"])
            deadline = now() + (details["deadline"] - reply["now"]) / 1000 if details.get("deadline") else inf
            found = self._fleet.dependency_results(task.name) if details["after"] else {}
            results.write_text(json.dumps(found, ensure_ascii=False) + "\n", encoding="utf-8")
        return details, deadline

    def _run_command(
        self,
        task: Claim,
        details: dict[str, Any],
        deadline: float,
        results: Path,
        output: IO[bytes],
        errors: IO[bytes],
    ) -> int | None:
        """Run the command, pass on ``errors``, and return the exit status. Raises LostError.

        If the task cannot be passed to the command, fail it and return None.
        """
        given = {
            "TASK": task.name,
            "WHAT": task.what or "",
            "TOKEN": task.token,
            "TRY": task.tries,
            "RESULTS": results,
        }
        with LeasedCommand(self._fleet, task, self._lease_s, deadline) as command:
            environment = {
                **self._environment,
                **{f"FLEET_{key}": str(value) for key, value in given.items()},
            }
            streams = {"stdin": subprocess.DEVNULL, "stdout": output, "stderr": errors}
            try:
                command.start(self._command, environment, start_new_session=True, **streams)
            except LostError:
                self._confirms = not details.get("timeout_ms")
                raise
            except (OSError, ValueError) as e:
                if isinstance(e, OSError) and e.errno != errno.E2BIG:
                    raise
                self._fleet.fail(task, f"the task cannot be passed to the command: {e}", again=False)
                self._log(f"{task.name}: failed, because the task cannot be passed to the command: {e}")
                return None
            self._log(f"{task.name}: started, try {task.tries}")
            shown, status = 0, None
            while status is None:
                try:
                    status = command.poll()
                finally:
                    while written := os.pread(errors.fileno(), 1 << 16, shown):
                        shown += sys.stderr.buffer.write(written)
                        sys.stderr.flush()
            return status

    def _give_back(self, task: Claim) -> None:
        """Release a task whose lease was in doubt. If it has expired, report that, so that it is listed as late."""
        with suppress(Refused):
            if self._renew(task):
                self._fleet.fail(task, EXPIRED)
            else:
                self._fleet.release(task)

    def _keep_output(self, task: Claim, details: dict[str, Any], *output: str) -> None:
        """If a try has timed out, add what its command printed to the result that the board has given it."""
        if not details.get("timeout_ms") or not any(output):
            return
        result = f"timed out after {details['timeout_s']:g} s"
        whole = "\n".join(filter(None, (result, *output)))
        with suppress(Refused):  # another worker may have finished the task
            if not self._renew(task):  # the board's clock is behind
                self._fleet.fail(task, whole, again=may_try_again(details, TRIES))
            elif self._fleet.task(task.name)["result"] == result:
                self._fleet.request("edit", name=task.name, result=whole)

    def _renew(self, task: Claim) -> str:
        """Renew a task's lease. Return why it is lost, or "" if it is not."""
        try:
            self._fleet.renew(task, lease_s=self._lease_s)
        except Refused as e:
            if e.code != PRECONDITION_FAILED:
                raise
            return e.text
        return ""

    def _was_given_up(self, task: Claim, details: dict[str, Any], *, stopped: bool) -> bool:
        """Return whether the command has itself postponed or failed its task, or the task was cancelled."""
        if (latest := self._fleet.task(task.name))["token"] == task.token:
            return False
        with suppress(Refused):  # the changes may be forgotten
            for change in self._fleet.since(task.token, limit=HISTORY_MAX).changes:
                if (change["kind"], change["name"]) == ("task", task.name) and change["state"] != "claimed":
                    if change.get("why") in ("expired", "timeout"):
                        break
                    why = change.get("why") or change["state"]
                    if why == "postponed":
                        why += f" for {', '.join(n for n in latest['after'] if n not in details['after'])}"
                    self._log(f"{task.name}: {why}{'; its command was stopped' if stopped else ''}")
                    return True
        return False

    def _report(
        self, task: Claim, details: dict[str, Any], status: int, output: IO[bytes], errors: IO[bytes]
    ) -> None:
        try:
            if status == 0:
                self._finish(task, output)
            else:
                again = may_try_again(details, self._tries)
                reason = "\n".join(filter(None, (f"exit status {status}", tail(output), tail(errors))))
                self._fleet.fail(task, reason, again=again)
                self._log(f"{task.name}: exit status {status}, {'will be retried' if again else 'failed'}")
        except Refused as e:
            if e.code != PRECONDITION_FAILED:
                raise
            self._log(f"{task.name}: result rejected, {e.text}")

    def _finish(self, task: Claim, output: IO[bytes]) -> None:
        """Store a successful command's whole output as the result, or else fail the task."""
        try:
            result = read_whole(output)
            with renewing(self._fleet, task, self._lease_s):  # a large result takes a while
                self._fleet.done(task, result)
        except Refused as e:
            if e.code != MALFORMED:
                raise
            why = f"its output cannot be stored ({e.text}); write it to a file, and print the file's name"
            self._fleet.fail(task, f"{why}\n{tail(output)}", again=False)
            self._log(f"{task.name}: failed, because {why}")
        else:
            last = result.strip().rpartition("\n")[2][:SHOWN_MAX]
            self._log(f"{task.name}: done{', ' if last else ''}{last}")

    def _release(self, task: Claim) -> None:
        with suppress(Refused, Unknown), self._connect(RELEASE_TIMEOUT_S) as fleet:
            fleet.release(task)


def read_whole(output: IO[bytes]) -> str:
    """Return the text of a file without its final newline. Raises Refused if no request could carry it."""
    size = os.fstat(output.fileno()).st_size
    if size > REQUEST_MAX:
        raise Refused(MALFORMED, f"it has {size:,} bytes; the limit is {REQUEST_MAX:,}")
    try:
        return os.pread(output.fileno(), size, 0).decode().removesuffix("\n")
    except UnicodeDecodeError as e:
        raise Refused(MALFORMED, f"byte {e.start:,} is not UTF-8") from e


def tail(output: IO[bytes]) -> str:
    """Return the last characters of a file, after a line that says so if there were more."""
    size = os.fstat(output.fileno()).st_size
    start = max(0, size - 4 * TAIL_MAX)
    text = os.pread(output.fileno(), 4 * TAIL_MAX, start).decode(errors="replace").strip()
    return f"[the end of {size:,} bytes]\n{text[-TAIL_MAX:]}" if start or len(text) > TAIL_MAX else text
