"""Fetching a node's health page, as `cluster up` and `cluster status` do."""

import threading
import time
from http.server import BaseHTTPRequestHandler, HTTPServer

from harness.live.playground.health import fetch_health


class BehindATunnel(BaseHTTPRequestHandler):
    def do_GET(self):
        time.sleep(1.2)
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b'{"role": "leader", "leads": true}')


def test_a_node_that_is_slow_to_reach_shows_its_role():
    with HTTPServer(("127.0.0.1", 0), BehindATunnel) as server:
        threading.Thread(target=server.handle_request, daemon=True).start()
        assert fetch_health(*server.server_address).role == "leader"
