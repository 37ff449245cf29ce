"""An API that stores orders in files, and a worker that charges them. BUG selects a defect."""

import os
import sys
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.request import urlopen

BUG = os.environ.get("BUG", "")
DATA = Path(os.environ["SPLITBRAIN_DATA"])


class Api(BaseHTTPRequestHandler):
    def do_POST(self):
        with (DATA / "orders").open("a") as orders:
            orders.write(f"{self.path.rpartition('/')[2]}\n")
        self.do_GET()

    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write((DATA / "orders").read_bytes() if self.command == "GET" else b"")


def work(api):
    charges = DATA / "charges"
    charges.touch()
    done = set() if BUG == "forgets" else set(charges.read_text().split())
    while True:
        try:
            orders = urlopen(f"http://{api}:8000/", timeout=1).read().decode().split()
        except Exception:  # noqa: BLE001
            orders = []
        with charges.open("a") as file:
            file.writelines(f"{order}\n" for order in orders if order not in done)
        done.update(orders)
        time.sleep(0.05)


if sys.argv[1] == "api":
    (DATA / "orders").touch()
    ThreadingHTTPServer((sys.argv[2], 8000), Api).serve_forever()
else:
    work(sys.argv[2])
