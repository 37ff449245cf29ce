x-build: &build
  context: ..
  args:
    BASE: ${BASE_IMAGE:-debian:bookworm-slim}

x-app: &app
  build: {<<: *build, target: node}
  restart: unless-stopped
  depends_on: [nats]

services:
  web:
    <<: *app
    command: node /app/app.js web
    volumes: [".:/app:ro", "${NODE_PATH}:/libraries/node_modules:ro"]
    ports: ["127.0.0.1:8000:8000"]

  worker:
    <<: *app
    command: node /app/app.js worker
    volumes: [".:/app:ro", "${NODE_PATH}:/libraries/node_modules:ro", "data:/data"]

  nats:
    build: {<<: *build, target: nats}
    restart: unless-stopped
    command: /usr/sbin/nats-server -c /app/nats.conf
    volumes: [".:/app:ro"]
    expose: [4222]

volumes:
  data:
