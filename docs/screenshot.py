"""Makes the README's picture: the top of the report of a simulated run with a planted bug.

python docs/screenshot.py docs/report.png
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

RUN = "--bug no-sessions --nemesis partition --workload txn-list-append --nodes 3 --seed 1"
WIDTH, HEIGHT = 1100, 810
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
    f"--window-size={WIDTH},{HEIGHT}",
)


def run(command: list[str], directory: str, code: int = 0) -> None:
    """Run a command, and exit with its output unless it returns ``code``."""
    done = subprocess.run(command, cwd=directory, capture_output=True, text=True, check=False, timeout=600)
    if done.returncode != code:
        sys.exit(
            f"{done.stdout}{done.stderr}{' '.join(command)}: exit code {done.returncode}, expected {code}"
        )


def main(picture: Path) -> None:
    browser = next(filter(None, map(shutil.which, BROWSERS)), None)
    if browser is None:
        sys.exit(f"no browser on the PATH; expected one of {', '.join(BROWSERS)}")
    splitbrain = [sys.executable, "-m", "harness.cli"]
    sandbox = ["--no-sandbox"] if os.geteuid() == 0 else []  # Chromium refuses to start its sandbox as root
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as directory:
        # The store's path is relative, so that the report shows no path of this machine.
        run([*splitbrain, "test", *RUN.split(), "--store", "store"], directory, code=1)
        run([*splitbrain, "shrink", "latest", "--jobs", "1", "--store", "store"], directory)
        report = Path(directory, "store", "latest", "report.html").as_uri()
        files = [f"--user-data-dir={directory}/profile", f"--screenshot={picture.absolute()}"]
        run([browser, *FLAGS, *sandbox, *files, report], directory)


if __name__ == "__main__":
    main(Path(sys.argv[1]))
