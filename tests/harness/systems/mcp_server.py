"""A sound MCP server over stdio, which appends notes to a file in its folder."""

import json
import sys
from pathlib import Path

NOTES = Path("notes.txt")


def call(tool: str, arguments: dict) -> dict:
    if tool == "note":
        with NOTES.open("a") as file:
            file.write(f"{arguments['text']}\n")
    elif tool == "notes":
        notes = NOTES.read_text().split() if NOTES.exists() else []
        return {"structuredContent": {"notes": [int(note) for note in notes]}, "content": []}
    elif tool == "fail":
        return {"isError": True, "content": [{"type": "text", "text": "the disk is full"}]}
    elif tool == "ping":
        say(id="p", method=arguments.get("method", "ping"))
        return {"structuredContent": json.loads(sys.stdin.readline()), "content": []}
    elif tool == "uncoded":
        return {"isError": True, "content": [{"type": "text", "text": "Unknown tool"}]}
    elif tool == "end":
        sys.exit(0)
    else:
        return {"isError": True, "content": [{"type": "text", "text": f"MCP error -32602: no tool {tool}"}]}
    return {"content": [{"type": "text", "text": "noted"}]}


def say(**message: object) -> None:
    sys.stdout.write(json.dumps({"jsonrpc": "2.0", **message}) + "\n")
    sys.stdout.flush()


for line in sys.stdin:
    asked = json.loads(line)
    if "id" in asked:
        say(method="notifications/message", params={})
        params = asked["params"]
        if asked["method"] == "tools/list":
            last = {"tools": [{"name": "fail", "inputSchema": {"required": ["how"]}}]}
            say(id=asked["id"], result=last if params else {"tools": [{"name": "note"}], "nextCursor": "2"})
        else:
            is_call = asked["method"] == "tools/call"
            say(id=asked["id"], result=call(params["name"], params["arguments"]) if is_call else {})
