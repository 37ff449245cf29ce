x-build: &build
  context: ..
  args:
    BASE: ${BASE_IMAGE:-debian:bookworm-slim}

x-app: &app
  build: {<<: *build, target: node}
  restart: unless-stopped
  volumes: [".:/app:ro", "${NODE_PATH}:/libraries/node_modules:ro"]
  depends_on:
    redis: {condition: service_started}

services:
  web:
    <<: *app
    command: node /app/app.js web
    ports: ["127.0.0.1:8000:8000"]

  worker:
    <<: *app
    command: node /app/app.js worker

  redis:
    build: {<<: *build, target: redis}
    restart: unless-stopped
    volumes: ["data:/var/lib/redis"]

volumes:
  data:
