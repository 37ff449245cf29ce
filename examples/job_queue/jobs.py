"""A job queue with leases, over HTTP and SQLite: `jobs.py ADDRESS DATABASE`."""

import json
import sqlite3
import sys
import time
from http.server import BaseHTTPRequestHandler, HTTPServer

db = sqlite3.connect(sys.argv[2], isolation_level=None)
db.row_factory = sqlite3.Row
db.execute("CREATE TABLE IF NOT EXISTS jobs (payload, receipt, attempt DEFAULT 0, until DEFAULT 0)")
SQL = {
    "/put": "INSERT INTO jobs (payload) VALUES (:payload)",
    "/reserve": "UPDATE jobs SET receipt = hex(randomblob(8)), attempt = attempt + 1, until = :now + :lease_ms"
    " WHERE rowid = (SELECT min(rowid) FROM jobs WHERE until <= :now)",
    "/extend": "UPDATE jobs SET until = :now + :lease_ms WHERE receipt = :receipt AND until > :now",
    "/ack": "DELETE FROM jobs WHERE receipt = :receipt AND until > :now",
}


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        fields = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        jobs = db.execute(SQL[self.path] + " RETURNING *", {**fields, "now": time.time() * 1000}).fetchall()
        self.send_response(200 if jobs or self.path == "/reserve" else 409)
        self.end_headers()
        self.wfile.write(json.dumps(dict(jobs[0]) if jobs else None).encode())


HTTPServer.request_queue_size = 128
HTTPServer((sys.argv[1], 9000), Handler).serve_forever()
