"""An MCP server for notes. Several of its processes overwrite one another's notes (docs/mcp.md)."""

import json
import sys
from pathlib import Path

file = Path("notes.json")
notes = json.loads(file.read_text()) if file.exists() else []
for line in sys.stdin:
    asked = json.loads(line)
    if asked["method"] == "initialize":
        result = {
            "protocolVersion": "2025-06-18",
            "capabilities": {"tools": {}},
            "serverInfo": {"name": "notes", "version": "1"},
        }
    elif asked["method"] == "tools/call":
        if asked["params"]["name"] == "note":
            notes.append(asked["params"]["arguments"]["text"])
            file.write_text(json.dumps(notes))
        result = {"content": [{"type": "text", "text": json.dumps(notes)}]}
    else:
        continue
    print(json.dumps({"jsonrpc": "2.0", "id": asked["id"], "result": result}), flush=True)
