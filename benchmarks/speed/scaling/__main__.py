"""Does anything grow faster than its input? Each command, API function, checker and format at two sizes.

    python -m benchmarks.speed.scaling                          # every row
    python -m benchmarks.speed.scaling '^check kafka' csv       # the rows whose names match
    python -m benchmarks.speed.scaling --bin OTHER/.venv/bin    # another installation

A row runs in fresh processes at three sizes: the least that makes sense, a usual one, and ten times that. It shows
the CPU time of all its processes and the peak memory of the largest, at the last two sizes. The ratios leave out the
cost of the least size, which is mostly start-up, so 10 is linear. Start-up varies, so what the usual size adds
counts as at least a fifth of it, 0.1 s and 10 MB. ">" then marks a ratio that may be too low. "Each" is the CPU time
of one more unit of input.

The exit code is 1 if a row ends with another exit code than it should, reaches the time limit, or has a ratio above
12 without a stated reason. A row that is above 12 in time is measured again, and the lower times count.
"""

import argparse
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import NamedTuple

from benchmarks.earlier import ROOT
from benchmarks.speed.scaling import checks, commands
from benchmarks.speed.scaling.meter import OUTPUT
from benchmarks.speed.scaling.row import Row

ROWS = [*checks.ROWS, *commands.ROWS]
MOST_RATIO = 12
NOISE_S, NOISE_MB, NOISE_SHARE = 0.1, 10.0, 0.2
LINE = "{:<46}{:>19} {:>6} {:>6} {:>6} {:>9} {:>5} {:>5} {:>6}  {}"


class Cost(NamedTuple):
    exit_code: int
    cpu_s: float
    peak_mb: float


class Ratio(NamedTuple):
    value: float
    noisy: bool

    def __str__(self) -> str:
        return f"{'>' * self.noisy}{self.value:.1f}"


def ratio(sizes: list[int], costs: list[float], noise: float) -> Ratio:
    """Return by how much the cost grows from the usual size to the largest, without that of starting."""
    least, usual, large = sizes
    start, usual_cost, large_cost = costs
    noise = max(noise, NOISE_SHARE * start)
    usual_each = max(usual_cost - start, noise) / (usual - least)
    large_each = max(large_cost - start, 0) / (large - least)
    return Ratio(large / usual * large_each / usual_each, usual_cost - start < noise)


class Bench:
    def __init__(self, bin_directory: Path, work: Path, limit_s: int, scale: int) -> None:
        self.work, self.limit_s, self.scale = work, limit_s, scale
        self.environment = {
            **{name: value for name, value in os.environ.items() if not name.startswith("SPLITBRAIN_")},
            "PATH": f"{bin_directory}{os.pathsep}{os.environ['PATH']}",
            "PROGRAMS": str(Path(__file__).with_name("programs.py")),
            "PYTHONDONTWRITEBYTECODE": "",
        }

    def directory(self, row: Row, size: int) -> Path:
        return self.work / re.sub(r"\W+", "-", row.name) / str(size)

    def run(self, row: Row, size: int) -> Cost:
        """Prepare a row's input in a fresh directory, and measure its command there."""
        directory = self.directory(row, size)
        shutil.rmtree(directory, ignore_errors=True)
        if row.after:
            if not self.directory(row.after, size).exists():
                self.run(row.after, size)
            shutil.copytree(self.directory(row.after, size), directory, symlinks=True)
        directory.mkdir(parents=True, exist_ok=True)
        if row.write:
            row.write(directory, size)
        meter = [sys.executable, "-m", "benchmarks.speed.scaling.meter", str(self.limit_s), str(directory)]
        printed = subprocess.check_output(
            [*meter, "bash", "-ec", row.command], cwd=ROOT, env={**self.environment, "N": str(size)}
        )
        return Cost(*json.loads(printed))

    def mistake(self, row: Row, size: int, cost: Cost) -> str:
        """Return what was wrong with the outcome of a command, if anything."""
        if cost.exit_code == row.exit_code:
            return ""
        if cost.exit_code < 0:
            return f"FAILED: stopped at size {size:,}"
        last_line = (self.directory(row, size) / OUTPUT).read_text().strip().rpartition("\n")[2]
        return f"FAILED: exit code {cost.exit_code} at size {size:,}: {last_line[:200]}"

    def show(self, row: Row) -> bool:
        """Measure and print a row. Return whether it is as it should be."""
        if row.sizes is None:
            cost = self.run(row, 1)
            mistake = self.mistake(row, 1, cost)
            print(
                LINE.format(
                    row.name, "", f"{cost.cpu_s:.2f}", "", "", "", f"{cost.peak_mb:.0f}", "", "", mistake
                )
            )
            return not mistake
        least, usual = row.sizes[0], row.sizes[1] * self.scale
        sizes = [least, usual, 10 * usual]
        costs = [self.run(row, size) for size in sizes]
        mistake = self.mistake(row, sizes[1], costs[1]) or self.mistake(row, sizes[2], costs[2])
        times = [cost.cpu_s for cost in costs]
        if not mistake and not row.reason and ratio(sizes, times, NOISE_S).value > MOST_RATIO:
            times = [min(time, self.run(row, size).cpu_s) for size, time in zip(sizes, times, strict=True)]
        peaks = [cost.peak_mb for cost in costs]
        time_ratio, memory_ratio = ratio(sizes, times, NOISE_S), ratio(sizes, peaks, NOISE_MB)
        steep = max(time_ratio.value, memory_ratio.value) > MOST_RATIO
        each_us = 1e6 * max(times[2] - times[0], 0) / (sizes[2] - least)
        print(
            LINE.format(
                row.name,
                f"{usual:,} {row.unit}",
                f"{times[1]:.2f}",
                f"{times[2]:.2f}",
                str(time_ratio),
                f"{each_us:.0f} µs" if each_us < 1000 else f"{each_us / 1000:.0f} ms",
                f"{peaks[1]:.0f}",
                f"{peaks[2]:.0f}",
                str(memory_ratio),
                mistake or ((row.reason or "FAILED: grows faster than its input") if steep else ""),
            ).rstrip()
        )
        return not mistake and (not steep or bool(row.reason))


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("patterns", nargs="*", help="regular expressions for the names of rows")
    parser.add_argument("--bin", type=Path, default=Path(sys.executable).parent, help="the installation")
    parser.add_argument("--limit", type=int, default=120, help="CPU seconds for a process (default 120)")
    parser.add_argument("--scale", type=int, default=1, help="multiply the usual sizes by this")
    parser.add_argument(
        "--keep", type=Path, help="keep the inputs and outputs in a new directory in this one"
    )
    parser.add_argument("--list", action="store_true", help="print the rows' commands, and run nothing")
    args = parser.parse_args()
    rows = [row for row in ROWS if re.search("|".join(args.patterns), row.name)]
    if not rows:
        parser.error("no row has such a name; see --list")
    if args.list:
        for row in rows:
            print(f"{row.name}: {row.command}")
        for name, reason in commands.WITHOUT_A_ROW.items():
            print(f"{name}: has no row, because {reason}")
        return 0
    if not (args.bin / "splitbrain").exists():
        parser.error(f"{args.bin} has no splitbrain")
    with tempfile.TemporaryDirectory(dir=args.keep, delete=not args.keep) as work:
        bench = Bench(args.bin.absolute(), Path(work).absolute(), args.limit, args.scale)
        print(LINE.format("row", "usual size", "CPU s", "x 10", "ratio", "each", "MB", "x 10", "ratio", ""))
        failed = [row.name for row in rows if not bench.show(row)]
    print(f"\n{len(rows) - len(failed)} of {len(rows)} rows are within their limits.")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.stdout.reconfigure(line_buffering=True)  # type: ignore[union-attr]
    sys.exit(main())
