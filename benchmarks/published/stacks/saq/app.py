"""A web service that queues jobs with SAQ in PostgreSQL, and its worker: python3 app.py web|worker"""

import asyncio
import sys
from collections.abc import AsyncIterator
from typing import Any

from aiohttp import web
from psycopg import AsyncConnection
from saq import Queue, Worker

URL = (
    "postgres://postgres@db/postgres?connect_timeout=3&tcp_user_timeout=5000"
    "&keepalives_idle=3&keepalives_interval=1&keepalives_count=3"
)
queue = Queue.from_url(URL)


async def job(_context: Any, *, n: int) -> None:
    async with await AsyncConnection.connect(URL) as connection:
        await connection.execute("INSERT INTO done VALUES (%s) ON CONFLICT DO NOTHING", [n])


async def submit(request: web.Request) -> web.Response:
    await queue.enqueue("job", n=int(request.match_info["n"]), retries=100, retry_delay=1)
    return web.json_response([])


async def done(_request: web.Request) -> web.Response:
    async with await AsyncConnection.connect(URL) as connection:
        rows = await connection.execute("SELECT n FROM done")
        return web.json_response([n async for (n,) in rows])


async def connected(_app: web.Application) -> AsyncIterator[None]:
    await queue.connect()
    yield
    await queue.disconnect()


def serve() -> None:
    app = web.Application()
    app.cleanup_ctx.append(connected)
    app.add_routes([web.post("/jobs/{n}", submit), web.get("/done", done)])
    web.run_app(app, port=8000)


async def work() -> None:
    await queue.connect()
    await Worker(queue, [job], timers={"sweep": 5}).start()


if __name__ == "__main__":
    if sys.argv[1] == "web":
        serve()
    else:
        asyncio.run(work())
