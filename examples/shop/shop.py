"""A small shop. The API stores an order and queues a Celery job, and a worker charges the customer.

The planted bug: each attempt at a charge has its own idempotency key, so a retry can charge again. FIXED=1 fixes it.

Celery can lose a job, so the API queues an order again if it stays uncharged. REQUEUE=0 turns that off. A malformed
job is not queued again, but set aside in the table `dead_jobs`.
"""

import os
import signal
import sys
import threading
import time
from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import psycopg2
from celery import Celery
from celery.signals import task_failure
from kombu.exceptions import OperationalError

FIXED = os.environ["FIXED"] == "1"
REQUEUE = os.environ["REQUEUE"] == "1"

app = Celery("shop", broker="redis://redis")
app.conf.update(
    task_acks_late=True,
    task_reject_on_worker_lost=True,
    worker_enable_remote_control=False,
    broker_connection_max_retries=None,
    broker_transport_options={"visibility_timeout": 5, "socket_timeout": 5, "socket_connect_timeout": 2},
)


def sql(statement, *values):
    with closing(
        psycopg2.connect(host="db", user="postgres", connect_timeout=2, tcp_user_timeout=5000)
    ) as db:
        db.autocommit = True
        cursor = db.cursor()
        cursor.execute(statement, values)
        return cursor.fetchall() if cursor.description else []


@app.task(
    name="charge", bind=True, autoretry_for=(psycopg2.Error,), max_retries=None, default_retry_delay=0.5
)
def charge(task, order):
    key = f"order-{order}" if FIXED else f"order-{order}-attempt-{task.request.retries}"
    sql("INSERT INTO charges VALUES (%s, %s) ON CONFLICT DO NOTHING", key, order)


@task_failure.connect
def set_aside(task_id, exception, **_):
    if isinstance(exception, TypeError):  # the job's fields do not fit the task
        sql("INSERT INTO dead_jobs VALUES (%s, %s) ON CONFLICT DO NOTHING", task_id, str(exception))


def enqueue(order):
    charge.apply_async(kwargs={"order": order}, task_id=f"charge-{order}")


def requeue():
    while True:
        time.sleep(2)
        try:
            for (order,) in sql(
                "UPDATE orders SET queued = now() WHERE queued < now() - interval '8 seconds' "
                "AND id NOT IN (SELECT order_id FROM charges) "
                "AND 'charge-' || id NOT IN (SELECT id FROM dead_jobs) RETURNING id"
            ):
                enqueue(order)
        except (psycopg2.Error, OperationalError) as e:
            print("cannot requeue:", e, file=sys.stderr)


class Orders(BaseHTTPRequestHandler):
    def do_POST(self):  # /orders/NUMBER
        order = int(self.path.rpartition("/")[2])
        try:
            if sql("INSERT INTO orders VALUES (%s) ON CONFLICT DO NOTHING RETURNING id", order):
                enqueue(order)
        except (psycopg2.Error, OperationalError):
            self.send_response(503)
        else:
            self.send_response(202)
        self.end_headers()


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    if REQUEUE:
        threading.Thread(target=requeue, daemon=True).start()
    ThreadingHTTPServer(("", 8000), Orders).serve_forever()
