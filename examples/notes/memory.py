"""Tests the MCP server @modelcontextprotocol/server-memory (docs/mcp.md)."""

server = "MEMORY_FILE_PATH=$PWD/memory.jsonl exec mcp-server-memory"
requests = {"add", "read"}


def invoke(op, call):
    if op["type"] == "add":
        note = {"name": str(op["element"]), "entityType": "note", "observations": []}
        call("create_entities", entities=[note])
        return None
    return [int(note["name"]) for note in call("read_graph")["entities"]]
