"""A web service that Uvicorn serves (app:app) with jobs in PostgreSQL, and its worker: python3 app.py"""

import asyncio
import logging
import signal
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from psycopg import AsyncConnection, OperationalError
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import JSONResponse
from starlette.routing import Route

URL = (
    "postgres://postgres@db/postgres?connect_timeout=3&tcp_user_timeout=5000"
    "&keepalives_idle=3&keepalives_interval=1&keepalives_count=3"
)
# The server, too, drops the connections of clients that have gone.
OPTIONS = "-c statement_timeout=10s -c idle_session_timeout=20s -c tcp_user_timeout=10s"
FINISH = "INSERT INTO done SELECT n FROM accepted EXCEPT SELECT n FROM done ON CONFLICT DO NOTHING"


async def connect() -> AsyncConnection:
    return await AsyncConnection.connect(URL, options=OPTIONS, autocommit=True)


async def submit(request: Request) -> JSONResponse:
    n = request.path_params["n"]
    async with await connect() as connection:
        await connection.execute("INSERT INTO accepted VALUES (%s) ON CONFLICT DO NOTHING", [n])
    return JSONResponse([])


async def done(_request: Request) -> JSONResponse:
    async with await connect() as connection:
        rows = await connection.execute("SELECT n FROM done")
        return JSONResponse([n for (n,) in await rows.fetchall()])


async def unavailable(_request: Request, error: Exception) -> JSONResponse:
    logging.getLogger().warning("A request failed: %s", error)
    return JSONResponse(str(error), status_code=503)


@asynccontextmanager
async def lifespan(_app: Starlette) -> AsyncIterator[None]:
    """Take no requests unless the database has the tables that this release needs."""
    async with await connect() as connection:
        await connection.execute("SELECT FROM accepted, done LIMIT 0")
    yield


async def work() -> None:
    while True:
        try:
            async with await connect() as connection:
                while True:
                    await connection.execute(FINISH)
                    await asyncio.sleep(0.5)
        except OperationalError as error:
            logging.getLogger().warning("Will try again: %s", error)
            await asyncio.sleep(1)


app = Starlette(
    routes=[Route("/jobs/{n:int}", submit, methods=["POST"]), Route("/done", done)],
    exception_handlers={OperationalError: unavailable},
    lifespan=lifespan,
)

if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    asyncio.run(work())
