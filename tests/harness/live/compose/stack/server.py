"""A stand-in service. GET /get/HOST/PORT/PATH asks another server, /exit/N exits, and all else counts requests."""

import os
import signal
import socket
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.request import urlopen

COUNT = Path("/tmp/count")


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        _, verb, *words = self.path.split("/")
        if verb == "exit":
            os._exit(int(words[0]))
        elif verb == "get":
            try:
                body = urlopen(f"http://{words[0]}:{words[1]}/{'/'.join(words[2:])}", timeout=1).read()
            except OSError as e:
                body = type(getattr(e, "reason", e)).__name__.encode()
        else:
            with COUNT.open("a") as count:
                count.write(f"{verb}\n")
            body = socket.gethostname().encode()
        self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n" + body)


def stop(*_: object) -> None:
    sys.stdout.write("stopped gracefully\n")
    sys.exit()


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, stop)
    Path(os.environ.get("ANTITHESIS_SDK_LOCAL_OUTPUT", "/dev/null")).write_text('{"started": true}\n')
    ThreadingHTTPServer(("", 8000), Handler).serve_forever()
