"""Tests the MCP server of claude-flow (docs/mcp.md)."""

server = "exec claude-flow mcp start"
requests = {"add", "read"}


def invoke(op, call):
    if op["type"] == "add":
        call("memory_store", key=str(op["element"]), value="noted", namespace="set")
        return None
    notes = call("memory_list", namespace="set", limit=10_000)["entries"]
    return [int(note["key"]) for note in notes]
