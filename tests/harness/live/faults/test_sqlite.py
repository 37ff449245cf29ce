"""SQLite is correct on real disks, so it must keep every commit on ours."""

import asyncio
import subprocess
import sys

import pytest

from harness.live.faults.lazyfs import Lossy
from harness.planning.random_streams import Streams
from tests.sample_size import sized

PROGRAM = """
import os, signal, sqlite3, sys
path, journal_mode, committed, seconds = sys.argv[1:]
db = sqlite3.connect(path, isolation_level=None)
for pragma in ("page_size = 512", f"journal_mode = {journal_mode}", "synchronous = EXTRA"):
    db.execute(f"PRAGMA {pragma}")
db.execute("CREATE TABLE IF NOT EXISTS elements (element INTEGER PRIMARY KEY, step)")
assert db.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
found = {element for (element,) in db.execute("SELECT element FROM elements WHERE step = 3")}
assert found >= set(range(int(committed))), "commits were lost"
for element in range(int(committed), sys.maxsize):
    for step in (1, 2, 3):
        db.execute("REPLACE INTO elements VALUES (?, ?)", [element, step])
    os.write(1, b".")
    db.execute("PRAGMA wal_checkpoint(TRUNCATE)")
    if element == int(committed):
        if not float(seconds):
            os.kill(os.getpid(), signal.SIGALRM)
        signal.setitimer(signal.ITIMER_REAL, float(seconds))
"""
"""It dies after its first checkpoint, at once or so many seconds later."""


@pytest.mark.needs("fuse")
@pytest.mark.parametrize("journal_mode", ["WAL", pytest.param("TRUNCATE", marks=pytest.mark.nightly)])
def test_commits_survive_power_losses_with_small_pages_and_checkpoints(tmp_path, journal_mode):
    (data := tmp_path / "data").mkdir()
    draws = Streams(1).stream("delays")

    async def main():
        disk, committed, losses = Lossy("n0", data), 0, 0
        await disk.open()
        try:
            for seed in range(sized(20, 500)):
                seconds = seed % 2 * draws.between(1, 20_000) / 1e6
                arguments = [data / "data.db", journal_mode, str(committed), str(seconds)]
                command = [sys.executable, "-IS", "-c", PROGRAM, *arguments]
                done = await asyncio.to_thread(subprocess.run, command, capture_output=True, check=False)
                assert done.returncode < 0, done.stderr.decode()
                committed += len(done.stdout)
                losses += (await disk.lose(seed))["lost_bytes"] > 0
        finally:
            await disk.close()
        return losses

    assert asyncio.run(main())
