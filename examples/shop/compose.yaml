x-build: &build
  context: .
  args:
    BASE: ${BASE_IMAGE:-debian:bookworm-slim}

x-app: &app
  build: {<<: *build, target: app}
  restart: unless-stopped
  environment:
    FIXED: ${FIXED:-0}
    REQUEUE: ${REQUEUE:-1}
  depends_on:
    db: {condition: service_healthy}
    redis: {condition: service_started}

services:
  api:
    <<: *app
    command: python3 shop.py
    ports: ["127.0.0.1:8000:8000"]

  worker:
    <<: *app
    command: python3 -m celery -A shop worker --pool solo --without-gossip --without-mingle --without-heartbeat
    deploy: {replicas: 2}

  redis:
    build: {<<: *build, target: redis}
    volumes: ["queue:/var/lib/redis"]

  db:
    build: {<<: *build, target: db}
    volumes: ["data:/data"]
    healthcheck: {test: [CMD, pg_isready, -h, localhost], interval: 2s, retries: 30}

volumes:
  queue:
  data:
