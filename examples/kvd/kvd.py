"""An in-memory key-value server that does not replicate: `kvd.py ADDRESS` (docs/your-system.md)."""

import socketserver
import sys

data = {}


class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            word, key, *values = line.decode().split()
            if word == "SET" or (word == "CAS" and data.get(key) == values[0]):
                data[key] = values[-1]
            refused = word == "CAS" and data.get(key) != values[1]
            self.wfile.write(f"{'NO' if refused else data.get(key, 'NONE')}\n".encode())


socketserver.ThreadingTCPServer.allow_reuse_address = True
socketserver.ThreadingTCPServer.daemon_threads = True
socketserver.ThreadingTCPServer((sys.argv[1], 9000), Handler).serve_forever()
