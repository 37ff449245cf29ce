"""Usage: server.py PORT | look NETWORK. Serves facts about its container, or prints what can be seen from it."""

import fcntl
import json
import os
import socket
import sys
import threading
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.request import urlopen
from uuid import uuid4

BROADCAST_PORT = 7600
SIOCGIFBRDADDR = 0x8919


def mark(path):
    """Return a value that stays the same for as long as a file survives."""
    with suppress(FileExistsError), Path(path).open("x") as file:
        file.write(uuid4().hex)
    return Path(path).read_text()


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        if self.path == "/exit":
            os._exit(3)
        facts = {"hostname": socket.gethostname(), "file": mark("/mark"), "volume": mark("/volume/mark")}
        self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n" + json.dumps(facts | {"process": PROCESS}).encode())


def echo_broadcasts():
    with socket.socket(type=socket.SOCK_DGRAM) as server:
        server.bind(("", BROADCAST_PORT))
        while True:
            server.sendto(socket.gethostname().encode(), server.recvfrom(100)[1])


def peer_hears_broadcast(address=None):
    with socket.socket(type=socket.SOCK_DGRAM) as client:
        client.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
        client.settimeout(1)
        own = socket.inet_ntoa(fcntl.ioctl(client, SIOCGIFBRDADDR, b"eth0".ljust(40, b"\0"))[20:24])
        client.sendto(b"?", (address or own, BROADCAST_PORT))
        while client.recv(100).decode() == socket.gethostname():
            pass
        return True


def attempt(act, *arguments):
    try:
        return act(*arguments)
    except OSError as e:
        return type(getattr(e, "reason", e)).__name__


def ask(place):
    return json.load(urlopen(f"http://{place}/", timeout=2))


def look(network):
    return {
        "interfaces": sum(name.startswith("eth") for _, name in socket.if_nameindex()),
        "address": attempt(socket.gethostbyname, "store"),
        "long name": attempt(
            lambda: socket.gethostbyname(f"store.{network}") == socket.gethostbyname("store")
        ),
        "broadcast": attempt(peer_hears_broadcast),
        "limited broadcast": attempt(peer_hears_broadcast, "255.255.255.255"),
        **{place: attempt(ask, place) for place in ("front:8000", "store:8000", "store:8001")},
    }


if __name__ == "__main__" and sys.argv[1] == "look":
    sys.stdout.write(json.dumps(look(sys.argv[2])))
elif __name__ == "__main__":
    PROCESS = uuid4().hex
    if sys.argv[1] == "8000":
        threading.Thread(target=echo_broadcasts, daemon=True).start()
    ThreadingHTTPServer(("", int(sys.argv[1])), Handler).serve_forever()
