x-build: &build
  context: ..
  args:
    BASE: ${BASE_IMAGE:-debian:bookworm-slim}

x-app: &app
  build: {<<: *build, target: python}
  restart: unless-stopped
  volumes: [".:/app:ro", "${PYTHON_LIBRARIES}:/libraries:ro"]
  depends_on:
    db: {condition: service_healthy}

services:
  web:
    <<: *app
    command: >-
      python3 -m uvicorn app:app --app-dir /app --host 0.0.0.0 --port 8000 --workers 2
      --timeout-graceful-shutdown 5 --no-access-log
    # Gives a process time to start on a busy machine. Releases without this setting ignore it.
    environment: {UVICORN_TIMEOUT_WORKER_HEALTHCHECK: "20"}
    ports: ["127.0.0.1:8000:8000"]

  worker:
    <<: *app
    command: python3 /app/app.py

  db:
    build: {<<: *build, target: db}
    restart: unless-stopped
    volumes: ["data:/data"]
    healthcheck: {test: [CMD, pg_isready, -h, localhost], interval: 2s, retries: 30}

volumes:
  data:
