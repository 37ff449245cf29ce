x-server: &server
  image: splitbrain-base
  command: [python3, /server.py]
  volumes: ["./server.py:/server.py:ro"]

services:
  front:
    <<: *server
    networks: [outer, inner]
    restart: always
    ports: ["127.0.0.1:18000:8000"]
    depends_on:
      migrate: {condition: service_completed_successfully}
      store: {condition: service_healthy}
  store:
    <<: *server
    hostname: ${STORE_NAME:-vault}
    networks: [inner]
    volumes: ["./server.py:/server.py:ro", "data:/data"]
    healthcheck:
      test: [CMD, bash, -c, "</dev/tcp/127.0.0.1/8000 && test ! -e /data/broken"]
      interval: 0.5s
      retries: 120
  edge:
    <<: *server
    networks: [outer]
    expose: [8000]
    deploy: {replicas: 2}
  migrate:
    image: splitbrain-base
    command: [sh, -c, "echo migrated $$HOME >/data/schema"]
    volumes: ["data:/data"]
    networks: [inner]
  debug:
    image: no-such-image
    profiles: [debug]

networks:
  outer:
  inner: {internal: true}

volumes:
  data: {name: "${DATA_VOLUME:-splitbrain-test-data}"}
