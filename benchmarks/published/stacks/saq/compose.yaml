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
    command: python3 /app/app.py web
    ports: ["127.0.0.1:8000:8000"]

  worker:
    <<: *app
    command: python3 /app/app.py worker

  db:
    build: {<<: *build, target: db}
    restart: unless-stopped
    volumes: ["data:/data"]
    healthcheck: {test: [CMD, pg_isready, -h, localhost], interval: 2s, retries: 30}

volumes:
  data:
