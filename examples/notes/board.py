"""Tests the MCP server of Splitbrain's board (docs/mcp.md)."""

server = "splitbrain fleet up >&2; exec splitbrain-mcp"
requests = {"add", "read"}


def invoke(op, call):
    if op["type"] == "add":
        call("memory_store", key=str(op["element"]), value="noted", namespace="set")
        return None
    notes = call("memory_list", namespace="set", limit=10_000)["entries"]
    return [int(note["key"]) for note in notes]
