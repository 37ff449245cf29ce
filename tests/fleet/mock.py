"""A member of one's own making: answers each request by a function, once for each number of a session."""

from __future__ import annotations

import json
import socketserver
import threading
from contextlib import contextmanager


@contextmanager
def member(answer):
    """Serve ``answer(body) -> reply`` on a port of loopback; None hangs up.

    A text is sent as it is. Yields the port and the requests.
    """
    asked = []
    executed = {}

    class Handler(socketserver.StreamRequestHandler):
        def handle(self):
            for line in self.rfile:
                message = json.loads(line)
                body = message["body"]
                asked.append(body)
                session = message["src"], body["msg_id"]
                if session not in executed:
                    executed[session] = answer(body)
                reply = executed[session]
                if reply is None:
                    del executed[session]
                    return
                if isinstance(reply, dict) and reply.get("cut_off"):
                    del executed[session]  # such a response is not stored in the session
                if isinstance(reply, str):
                    self.wfile.write(reply.encode() + b"\n")
                    return
                reply = {**reply, "in_reply_to": body["msg_id"]}
                self.wfile.write(
                    json.dumps({"src": "n0", "dest": session[0], "body": reply}).encode() + b"\n"
                )

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as server:
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        try:
            yield server.server_address[1], asked
        finally:
            server.shutdown()
