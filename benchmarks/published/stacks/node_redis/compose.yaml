x-build: &build
  context: ..
  args:
    BASE: ${BASE_IMAGE:-debian:bookworm-slim}

services:
  web:
    build: {<<: *build, target: node}
    restart: unless-stopped
    command: node /app/app.js
    volumes: [".:/app:ro", "${NODE_PATH}:/libraries/node_modules:ro"]
    ports: ["127.0.0.1:8000:8000"]
    depends_on:
      proxy: {condition: service_healthy}

  proxy:
    build: {<<: *build, target: haproxy}
    restart: unless-stopped
    command: haproxy -W -db -f /app/haproxy.cfg
    volumes: [".:/app:ro"]
    expose: [6379]
    healthcheck:
      test:
        - CMD
        - bash
        - -c
        - exec 3<>/dev/tcp/127.0.0.1/6379 && echo PING >&3 && read -t 3 a <&3 && [[ $$a == +PONG* ]]
      interval: 3s
      retries: 30
    depends_on:
      redis: {condition: service_healthy}

  redis:
    build: {<<: *build, target: redis}
    restart: unless-stopped
    volumes: ["data:/var/lib/redis"]
    healthcheck: {test: [CMD, redis-cli, ping], interval: 3s, retries: 30}

volumes:
  data:
