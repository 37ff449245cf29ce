x-build: &build
  context: ..
  args:
    BASE: ${BASE_IMAGE:-debian:bookworm-slim}

x-app: &app
  build: {<<: *build, target: python}
  restart: unless-stopped
  volumes: [".:/app:ro", "${PYTHON_LIBRARIES}:/libraries:ro"]
  depends_on:
    redis: {condition: service_started}

services:
  web:
    <<: *app
    command: python3 /app/app.py web
    ports: ["127.0.0.1:8000:8000"]

  worker:
    <<: *app
    command: python3 /app/app.py worker

  redis:
    build: {<<: *build, target: redis}
    restart: unless-stopped
    volumes: ["data:/var/lib/redis"]

volumes:
  data:
