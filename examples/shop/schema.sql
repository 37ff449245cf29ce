CREATE TABLE orders (id bigint PRIMARY KEY, queued timestamptz NOT NULL DEFAULT now());
CREATE TABLE charges (idempotency_key text PRIMARY KEY, order_id bigint NOT NULL);
CREATE TABLE dead_jobs (id text PRIMARY KEY, error text NOT NULL);
