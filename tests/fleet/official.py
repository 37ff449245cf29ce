"""What the official client of the Model Context Protocol makes of ``splitbrain-mcp``: any release, in any Python.

    PYTHON tests/fleet/official.py SERVER_PYTHON FOLDER

Starts the server in a folder of a running fleet, and prints what it sees as JSON.
"""

from __future__ import annotations

import asyncio
import json
import shutil
import sys
import tempfile
from contextlib import asynccontextmanager
from importlib.metadata import version
from pathlib import Path

from mcp import ClientSession, StdioServerParameters
from mcp.client.stdio import stdio_client


async def tool(session, name, /, **arguments):
    result = await session.call_tool(name, arguments)
    return json.loads(result.content[0].text)


@asynccontextmanager
async def connect(python, folder):
    server = StdioServerParameters(
        command=python, args=["-c", "from fleet.mcp import main; main()"], cwd=folder
    )
    async with stdio_client(server) as streams, ClientSession(*streams) as session:
        yield session


async def store_with_wrong_key(python, folder):
    with tempfile.TemporaryDirectory() as other:
        write_wrong_key(Path(folder, ".fleet"), Path(other, ".fleet"))
        async with connect(python, other) as session:
            await session.initialize()
            return await tool(session, "memory_store", key="official", value=2)


def write_wrong_key(original, copy):
    copy.mkdir()
    shutil.copy(original / "fleet.json", copy)
    (copy / "key").write_text("another")


async def main(python, folder):
    async with connect(python, folder) as session:
        spoken = (await session.initialize()).model_dump(by_alias=True)["protocolVersion"]
        tools = [each.name for each in (await session.list_tools()).tools]
        stored = await tool(session, "memory_store", key="official", value={"n": [1, None, "ü"]})
        found = await tool(session, "memory_retrieve", key="official")
        await tool(session, "task_create", name="official", what="try it")
        waiting = asyncio.create_task(tool(session, "task_claim", wait_s=5))
        await session.send_ping()
        task = await waiting
        refused = await tool(
            session, "memory_store", key="official", value=1, if_revision=stored["revision"] - 1
        )
        try:
            unknown = await tool(session, "swarm_init")
        except Exception as e:  # noqa: BLE001  its class has another name in each release
            unknown = str(e)
        errors = {
            "missing": await tool(session, "memory_store", value=1),
            "mistyped": await tool(session, "lock", name=[5]),
            "huge": await tool(session, "memory_store", key="official", value="v" * (9 << 20)),
            "wrong_key": await store_with_wrong_key(python, folder),
        }
        last = await tool(session, "memory_store", key="official", value=None)
        await tool(session, "task_complete", name=task["name"])
    told = {"tools": tools, "found": found["value"], "task": task["name"], "refused": refused["error"]}
    told |= {name: answer["error"] for name, answer in errors.items()}
    told["changes_by_errors"] = last["revision"] - task["token"] - 1
    sys.stdout.write(json.dumps({"mcp": version("mcp"), "spoken": spoken, "unknown": unknown, **told}) + "\n")


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
