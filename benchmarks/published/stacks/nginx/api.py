"""An API that does each job at once, by adding it to a set in Redis."""

import json
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import redis

store = redis.Redis("redis", socket_timeout=2, socket_connect_timeout=2)


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        store.sadd("done", self.path.removeprefix("/jobs/"))
        self.respond([])

    def do_GET(self) -> None:
        self.respond([int(n) for n in store.smembers("done")])

    def respond(self, jobs: list[int]) -> None:
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps(jobs).encode())


if __name__ == "__main__":
    ThreadingHTTPServer(("", 8001), Handler).serve_forever()
