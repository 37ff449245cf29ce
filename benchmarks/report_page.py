"""The time in which a browser opens and zooms the report of a long run, as a ratio to an earlier commit.

    python -m benchmarks.report_page [--commit c998dac2] [--operations 100000] [--rounds 5]

Both versions report the same generated run, and take turns in one headless Chromium. Their best rounds count.
The run is given the steps of a BFT failure, so that its page has a sequence diagram of full size.
A ratio below 1 means that the present version is faster.

| measure | what is timed |
|---|---|
| open | from the start of navigation until the first picture is drawn |
| open, CPU | the CPU time of the page's main thread until it rests |
| zoom, CPU | that thread's CPU time for 20 changes of the range, from the whole run down to 50 ms and back |

The CPU times include what a page draws only after a pause. The first measure needs an idle machine.
"""

from __future__ import annotations

import argparse
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from benchmarks.earlier import ROOT, checkout
from harness.diagnosis.sequence.selection import STEPS_MAX
from harness.storage.steps_file import STEPS_FILE
from tests.harness.report import chromium, stepped, synthetic

WRITE_REPORT = "import sys, pathlib, harness.report; harness.report.run_report(pathlib.Path(sys.argv[1]))"
STEPS, NARROWEST_S = 10, 0.05
# Both versions draw in the first animation frame after they are ready.
NOTE_FIRST_PICTURE = """addEventListener("DOMContentLoaded", () => window.splitbrain?.ready.then(() =>
  requestAnimationFrame(() => setTimeout(() => (window.drawnAt = performance.now())))))"""
AWAIT_FIRST_PICTURE = "new Promise((done) => setInterval(() => window.drawnAt && done(drawnAt), 20))"


def write_report(source: Path, run: Path, page: Path) -> Path:
    """Report ``run`` with the code in ``source``, and move the report to ``page``."""
    subprocess.run([sys.executable, "-c", WRITE_REPORT, str(run)], cwd=source, check=True)
    return (run / "report.html").rename(page)


def busy_ms(page: chromium.Page) -> float:
    metrics = page.call("Performance.getMetrics")["metrics"]
    return 1000 * float(next(one["value"] for one in metrics if one["name"] == "TaskDuration"))


def measure(page: chromium.Page, report: Path, length_s: float) -> dict[str, float]:
    page.visit("about:blank")
    page.open(report, 1366)
    opening = page.eval(AWAIT_FIRST_PICTURE)
    page.eval("document.getElementById('timeline').scrollIntoView()")
    page.settle()
    widths = [length_s * (NARROWEST_S / length_s) ** (step / (STEPS - 1)) for step in range(STEPS)]
    before = busy_ms(page)
    for width in (*widths, *reversed(widths)):
        page.eval(f"splitbrain.zoom({(length_s - width) / 2}, {(length_s + width) / 2})")
        page.settle()
    zooming = busy_ms(page) - before
    if page.errors:
        sys.exit(f"{report.name}: {page.errors[0]}")
    return {"open": opening, "open, CPU": before, "zoom, CPU": zooming}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("--commit", default="c998dac2", help="the commit to compare with (default: 0.6.0)")
    parser.add_argument("--operations", type=int, default=100_000)
    parser.add_argument("--rounds", type=int, default=5)
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as name, checkout(arguments.commit) as earlier:
        run = Path(name, "run")
        length_s = synthetic.make(run, "linearizability", arguments.operations).end / 1e9
        fork = stepped.reported(stepped.FORK, Path(name, "fork"), STEPS_MAX).parent
        shutil.copy(fork / STEPS_FILE, run)
        before = write_report(earlier, run, Path(name, "before.html"))
        now = write_report(ROOT, run, Path(name, "now.html"))
        with chromium.browser() as page:
            page.call("Performance.enable", timeDomain="threadTicks")
            page.call("Page.addScriptToEvaluateOnNewDocument", source=NOTE_FIRST_PICTURE)
            rounds = [
                [measure(page, one, length_s) for one in (before, now)] for _ in range(arguments.rounds)
            ]
    print(f"{'':9} {arguments.commit:>10} {'now':>10} {'ratio':>6}")
    for what in rounds[0][0]:
        old, new = (min(times[what] for times in version) for version in zip(*rounds, strict=True))
        print(f"{what:9} {old:>7.0f} ms {new:>7.0f} ms {new / old:>6.2f}")


if __name__ == "__main__":
    main()
