"""A web service that keeps jobs in Redis with redis-py, and its worker: python3 app.py web|worker"""

import asyncio
import logging
import signal
import sys

from aiohttp import web
from aiohttp.typedefs import Handler
from redis.asyncio import BlockingConnectionPool, Redis
from redis.exceptions import RedisError

STORE = web.AppKey("store", Redis)


def connect() -> Redis:
    pool = BlockingConnectionPool(
        host="redis",
        max_connections=10,
        timeout=1,
        socket_connect_timeout=2,
        socket_timeout=2,
        socket_keepalive=True,
        health_check_interval=10,
    )
    return Redis(connection_pool=pool)


@web.middleware
async def unavailable(request: web.Request, handler: Handler) -> web.StreamResponse:
    try:
        return await handler(request)
    except RedisError as error:
        logging.getLogger().warning("%s failed: %s", request.path, error)
        return web.Response(status=503, text=str(error))


async def submit(request: web.Request) -> web.Response:
    await request.app[STORE].sadd("waiting", int(request.match_info["n"]))
    return web.json_response([])


async def done(request: web.Request) -> web.Response:
    return web.json_response([int(n) for n in await request.app[STORE].smembers("done")])


async def application() -> web.Application:
    app = web.Application(middlewares=[unavailable])
    app[STORE] = connect()
    app.add_routes([web.post("/jobs/{n}", submit), web.get("/done", done)])
    return app


async def work() -> None:
    store = connect()
    while True:
        try:
            # A job leaves one set and enters the other in one command, so a crash cannot lose it.
            while jobs := await store.srandmember("waiting", 100):
                async with store.pipeline() as batch:
                    for n in jobs:
                        batch.smove("waiting", "done", n)
                    await batch.execute()
        except RedisError as error:
            logging.getLogger().warning("Will try again: %s", error)
        await asyncio.sleep(0.5)


if __name__ == "__main__":
    if sys.argv[1] == "web":
        web.run_app(application(), port=8000, shutdown_timeout=3)
    else:
        signal.signal(signal.SIGTERM, lambda *_: sys.exit())
        asyncio.run(work())
