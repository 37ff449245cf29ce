"""Makes the pictures of the README and the manual, and saves them beside this file.

python docs/screenshot.py                        # all of them
python docs/screenshot.py --gate-store STORE     # only the gate's, from a gate that has run

Another build may find another failing run, so compare docs/gate.md with its new pictures.
On a busy machine, the browser can photograph a sequence diagram before it is drawn.
"""

from __future__ import annotations

import argparse
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

DOCS = Path(__file__).resolve().parent
PULL_REQUEST = "primary-backup-bug-duplicate-ack"
GATE_SIZE = "1100,610"
RUN = "--bug short-read-quorum --nodes 3 --nemesis partition,clock --time-limit 3 --seed 3"
STEPS_SIZE = "1440,860"
ONLY_STEPS = "#tab=steps&split=0"
RUN_SIZE, CAMPAIGN_SIZE = "1280,860", "1100,680"
HUNT = "hunt --system raft --bug no-pre-vote --nemesis partition --first --seed 1 --jobs 1"
HUNTED = "3008122"
"""the failure that this hunt finds"""
FAILURES_SIZE = "1100,370"
SPLITBRAIN = (sys.executable, "-m", "harness.cli")
BROWSERS = ("chromium", "chromium-browser", "google-chrome")
FLAGS = (
    "--headless=new",
    "--disable-gpu",
    "--disable-dev-shm-usage",
    "--disable-background-networking",
    "--disable-component-update",
    "--no-first-run",
    "--hide-scrollbars",
    "--disable-lcd-text",
    "--run-all-compositor-stages-before-draw",
    "--virtual-time-budget=5000",  # lets the page's script finish drawing
)


def run(command: list[str], directory: str, code: int = 0) -> None:
    """Run a command, and exit with its output unless it returns ``code``."""
    done = subprocess.run(command, cwd=directory, capture_output=True, text=True, check=False, timeout=600)
    if done.returncode != code:
        sys.exit(
            f"{done.stdout}{done.stderr}{' '.join(command)}: exit code {done.returncode}, expected {code}"
        )


def photograph(browser: str, report: Path, picture: str, size: str, directory: str, view: str = "") -> None:
    """Save the top of a report, as a window of ``size`` shows it. ``view`` is the fragment of its address."""
    sandbox = ["--no-sandbox"] if os.geteuid() == 0 else []  # Chromium refuses to start its sandbox as root
    files = [f"--user-data-dir={directory}/profile", f"--screenshot={DOCS / picture}"]
    run([browser, *FLAGS, f"--window-size={size}", *sandbox, *files, report.as_uri() + view], directory)


def readme_pictures(browser: str, directory: str) -> None:
    """Photograph the report of a planted bug, a sequence diagram, and the campaign ``protocols``."""
    report = Path(directory, "store", "latest", "report.html")
    # The store's path is relative, so that the report shows no path of this machine.
    run([*SPLITBRAIN, "test", *RUN.split(), "--store", "store"], directory, code=1)
    photograph(browser, report, "report.png", RUN_SIZE, directory)
    photograph(browser, report, "steps.png", STEPS_SIZE, directory, ONLY_STEPS)
    run([*SPLITBRAIN, "run", "protocols", "--env", "sim", "--store", "store"], directory)
    photograph(browser, report, "protocols.png", CAMPAIGN_SIZE, directory)


def failures_picture(browser: str, directory: str) -> None:
    """Photograph the page of failures, with one that is accepted, one that is fixed and one that is new."""
    project = Path(directory, "example")
    project.mkdir()

    def splitbrain(arguments: str, code: int = 0) -> None:
        run([*SPLITBRAIN, *arguments.split()], str(project), code)

    splitbrain("init --example")
    splitbrain("run splitbrain/campaign.yaml --seeds 3", code=1)
    [stale_read] = project.glob("store/known/*/*/")
    service = project / "splitbrain" / "service.py"
    service.write_text(service.read_text("utf-8").replace("READS = True", "READS = False"), "utf-8")
    splitbrain(f"known verify {stale_read.name}")
    splitbrain(HUNT, code=1)
    splitbrain(f"known accept {HUNTED} --because RAFT-17")
    splitbrain("hunt --system raft --bug short-read-quorum --runs 0 --short-runs 60 --seed 1", code=1)
    splitbrain("export --artifact results")
    photograph(browser, project / "results/store/index.html", "failures.png", FAILURES_SIZE, directory)


def failed_gate(directory: str) -> Path:
    """Gate the change of docs/gate.md in a clone of the last commit, and return the store."""
    run(
        [
            sys.executable,
            "-m",
            "benchmarks.detection.gate",
            f"first/{PULL_REQUEST}",
            "--jobs=1",
            "--store",
            directory,
        ],
        str(DOCS.parent),
    )
    return Path(directory, f"{PULL_REQUEST}-1")


def gate_pictures(browser: str, store: Path, directory: str) -> None:
    """Photograph a failed gate's report, and that of its first failing run."""
    gate, page = store / "gate" / "latest", Path(directory, "page.html")
    sections = json.loads((gate / "gate.json").read_bytes())["sections"]
    runs = [one["run"] for section in sections for one in section["answer"]["findings"] if one.get("run")]
    if not runs:
        sys.exit(f"{gate}: this gate has no failing run")
    for source, picture, size, view in (
        (gate, "gate.png", GATE_SIZE, ""),
        (Path(runs[0]), "gate-steps.png", STEPS_SIZE, ONLY_STEPS),
    ):
        # The pictures show the default store, and no path of this machine.
        text = (source / "report.html").read_text("utf-8").replace(str(store), "store")
        text = re.sub(r' --store store[\w/]*| data-origin="\w+"', "", text)
        page.write_text(text, "utf-8")
        photograph(browser, page, picture, size, directory, view)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("--gate-store", type=Path, metavar="STORE")
    store = parser.parse_args().gate_store
    browser = next(filter(None, map(shutil.which, BROWSERS)), None)
    if browser is None:
        sys.exit(f"no browser on the PATH; expected one of {', '.join(BROWSERS)}")
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as directory:
        if store is None:
            readme_pictures(browser, directory)
            failures_picture(browser, directory)
            store = failed_gate(directory)
        gate_pictures(browser, store.resolve(), directory)


if __name__ == "__main__":
    main()
