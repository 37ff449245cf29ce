"""Makes the README's pictures: the top of the report of a run with a planted bug, and of the campaign ``protocols``.

python docs/screenshot.py docs/report.png docs/protocols.png
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

RUN = "--bug no-sessions --nemesis partition --workload txn-list-append --nodes 3 --seed 1"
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


def main(run_picture: Path, campaign_picture: Path | None = None) -> None:
    browser = next(filter(None, map(shutil.which, BROWSERS)), None)
    if browser is None:
        sys.exit(f"no browser on the PATH; expected one of {', '.join(BROWSERS)}")
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as directory:
        report = Path(directory, "store", "latest", "report.html")
        # The store's path is relative, so that the report shows no path of this machine.
        run([*SPLITBRAIN, "test", *RUN.split(), "--store", "store"], directory, code=1)
        run([*SPLITBRAIN, "shrink", "latest", "--jobs", "1", "--store", "store"], directory)
        photograph(browser, report, run_picture, RUN_SIZE, directory)
        if campaign_picture is not None:
            run([*SPLITBRAIN, "run", "protocols", "--env", "sim", "--store", "store"], directory)
            photograph(browser, report, campaign_picture, CAMPAIGN_SIZE, directory)


if __name__ == "__main__":
    main(*map(Path, sys.argv[1:3]))
