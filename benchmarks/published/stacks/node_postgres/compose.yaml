x-build: &build
  context: ..
  args:
    BASE: ${BASE_IMAGE:-debian:bookworm-slim}

x-app: &app
  build: {<<: *build, target: node}
  restart: unless-stopped
  volumes: [".:/app:ro", "${NODE_PATH}:/libraries/node_modules:ro"]
  environment:
    QUERY_TIMEOUT_MS: ${QUERY_TIMEOUT_MS:-0}
  depends_on:
    db: {condition: service_healthy}

services:
  web:
    <<: *app
    command: node /app/app.js web
    ports: ["127.0.0.1:8000:8000"]

  worker:
    <<: *app
    command: node /app/app.js worker

  db:
    build: {<<: *build, target: db}
    restart: unless-stopped
    volumes: ["data:/data"]
    healthcheck: {test: [CMD, pg_isready, -h, localhost], interval: 2s, retries: 30}

volumes:
  data:
