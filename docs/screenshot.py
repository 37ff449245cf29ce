"""Makes the README's pictures: a report of a planted bug, the campaign ``protocols``, and a sequence diagram.

python docs/screenshot.py docs/report.png docs/protocols.png

The diagram is saved as ``steps.png``, beside the first picture.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

RUN = "--bug no-sessions --nemesis partition --workload txn-list-append --nodes 3 --seed 1"
STEPS_RUN = "--bug short-read-quorum --nodes 3 --nemesis partition,clock --time-limit 3 --seed 3"
STEPS_SIZE = "1440,960"
ONLY_STEPS = "<style>main > :not(#steps) { position: fixed; width: 90%; visibility: hidden }</style>"
RUN_SIZE, CAMPAIGN_SIZE = "1280,994", "1100,542"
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


def photograph(browser: str, report: Path, picture: Path, size: str, directory: str) -> None:
    """Save the top of a report, as a window of ``size`` shows it."""
    sandbox = ["--no-sandbox"] if os.geteuid() == 0 else []  # Chromium refuses to start its sandbox as root
    files = [f"--user-data-dir={directory}/profile", f"--screenshot={picture.absolute()}"]
    run([browser, *FLAGS, f"--window-size={size}", *sandbox, *files, report.as_uri()], directory)


def fail_and_shrink(flags: str, directory: str) -> None:
    # The store's path is relative, so that the report shows no path of this machine.
    run([*SPLITBRAIN, "test", *flags.split(), "--store", "store"], directory, code=1)
    run([*SPLITBRAIN, "shrink", "latest", "--jobs", "1", "--store", "store"], directory)


def main(run_picture: Path, campaign_picture: Path | None = None) -> None:
    browser = next(filter(None, map(shutil.which, BROWSERS)), None)
    if browser is None:
        sys.exit(f"no browser on the PATH; expected one of {', '.join(BROWSERS)}")
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as directory:
        report = Path(directory, "store", "latest", "report.html")
        fail_and_shrink(RUN, directory)
        photograph(browser, report, run_picture, RUN_SIZE, directory)
        fail_and_shrink(STEPS_RUN, directory)
        report.write_text(report.read_text("utf-8") + ONLY_STEPS, "utf-8")
        photograph(browser, report, run_picture.with_name("steps.png"), STEPS_SIZE, directory)
        if campaign_picture is not None:
            run([*SPLITBRAIN, "run", "protocols", "--env", "sim", "--store", "store"], directory)
            photograph(browser, report, campaign_picture, CAMPAIGN_SIZE, directory)


if __name__ == "__main__":
    main(*map(Path, sys.argv[1:3]))
