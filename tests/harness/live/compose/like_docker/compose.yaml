x-server: &server
  image: splitbrain-base
  init: true
  command: [python3, /server.py, "8000"]
  volumes: ["./server.py:/server.py:ro", "data:/volume"]

x-network: &network
  dns: 127.0.0.153  # no lookup leaves the machine
  expose: [8000]

services:
  front: {<<: [*server, *network], depends_on: [store]}
  store: {<<: [*server, *network], restart: on-failure}
  sidecar:
    <<: *server
    command: [python3, /server.py, "8001"]
    network_mode: service:store

volumes:
  data:

networks:
  default: {name: "${NETWORK}"}
