CREATE TABLE orders (id bigint PRIMARY KEY, queued timestamptz NOT NULL DEFAULT now());
CREATE TABLE charges (idempotency_key text PRIMARY KEY, order_id bigint NOT NULL);
