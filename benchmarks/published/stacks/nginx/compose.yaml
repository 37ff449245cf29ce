x-build: &build
  context: ..
  args:
    BASE: ${BASE_IMAGE:-debian:bookworm-slim}

services:
  web:
    build: {<<: *build, target: nginx}
    restart: unless-stopped
    command: [nginx, -c, "/app/${NGINX_CONF:-resolve_once.conf}", -g, "daemon off;"]
    volumes: [".:/app:ro"]
    ports: ["127.0.0.1:8000:8000"]
    depends_on: [api]

  api:
    build: {<<: *build, target: python}
    restart: unless-stopped
    command: python3 /app/api.py
    volumes: [".:/app:ro", "${PYTHON_LIBRARIES}:/libraries:ro"]
    expose: [8001]
    depends_on: [redis]

  redis:
    build: {<<: *build, target: redis}
    restart: unless-stopped
    volumes: ["data:/var/lib/redis"]

volumes:
  data:
