# A cluster for experiments, with one profile for each protocol:
#
#   export SPLITBRAIN_KEY=$(openssl rand -hex 32)
#   splitbrain cluster image                                     builds the image splitbrain-node:latest
#   NODES=5 docker compose -f compose/docker-compose.yml --profile raft up -d
#   NODES=5 docker compose -f compose/docker-compose.yml --profile gossip up -d
#   NODES=4 docker compose -f compose/docker-compose.yml --profile bft up -d
#   NODES=9 VOTERS=5 docker compose -f compose/docker-compose.yml --profile hybrid up -d
#
# | variable | what | default |
# |---|---|---|
# | NODES | the number of nodes, fixed for the life of the cluster; bft tolerates no fault with fewer than 4 | 3 |
# | VOTERS | hybrid: how many of the nodes run Raft | 3 |
# | REPLACE_AFTER_MS | hybrid: how long a voter must be dead before it is replaced | 30000 |
# | NODE_IMAGE | the node's image | splitbrain-node:latest |
# | SPLITBRAIN_KEY | the secret that peers and clients need | required |
# | CLIENT_PORTS, METRICS_PORTS | ranges on 127.0.0.1, at least one port for each node | 7200-7249, 7300-7349 |
#
# Each replica derives its node name from DNS (nodes/replica.py).
name: ${COMPOSE_PROJECT_NAME:-splitbrain}

x-node: &node
  image: ${NODE_IMAGE:-splitbrain-node:latest}
  entrypoint: ["python3", "-m", "nodes.replica"]
  scale: ${NODES:-3}
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  stop_grace_period: 5s
  ports:
    - "127.0.0.1:${CLIENT_PORTS:-7200-7249}:7200"
    - "127.0.0.1:${METRICS_PORTS:-7300-7349}:7300"

services:
  raft:
    <<: *node
    profiles: [raft]
    command: [raft]
    environment:
      SPLITBRAIN_KEY: ${SPLITBRAIN_KEY:?set it to a secret for this cluster}
      SPLITBRAIN_REPLICAS: ${NODES:-3}
      SPLITBRAIN_REPLICA_NAMES: ${COMPOSE_PROJECT_NAME:-splitbrain}-raft-{}

  gossip:
    <<: *node
    profiles: [gossip]
    command: [gossip]
    environment:
      SPLITBRAIN_KEY: ${SPLITBRAIN_KEY:?set it to a secret for this cluster}
      SPLITBRAIN_REPLICAS: ${NODES:-3}
      SPLITBRAIN_REPLICA_NAMES: ${COMPOSE_PROJECT_NAME:-splitbrain}-gossip-{}

  hybrid:
    <<: *node
    profiles: [hybrid]
    command: [hybrid]
    environment:
      SPLITBRAIN_KEY: ${SPLITBRAIN_KEY:?set it to a secret for this cluster}
      SPLITBRAIN_REPLICAS: ${NODES:-3}
      SPLITBRAIN_REPLICA_NAMES: ${COMPOSE_PROJECT_NAME:-splitbrain}-hybrid-{}
      SPLITBRAIN_CONFIG: '{"voters": ${VOTERS:-3}, "replace_after_ms": ${REPLACE_AFTER_MS:-30000}}'

  # Each validator generates a key that signs its votes and links, and publishes the public key at its first start.
  bft:
    <<: *node
    profiles: [bft]
    command: [bft]
    environment:
      SPLITBRAIN_KEY: ${SPLITBRAIN_KEY:?set it to a secret for this cluster}
      SPLITBRAIN_REPLICAS: ${NODES:-3}
      SPLITBRAIN_REPLICA_NAMES: ${COMPOSE_PROJECT_NAME:-splitbrain}-bft-{}
      SPLITBRAIN_SIGNING_KEYS: /node/signing-keys
      SPLITBRAIN_PUBLIC_KEYS: /public
    volumes:
      - public-keys:/public

volumes:
  public-keys:
    driver_opts: {type: tmpfs, device: tmpfs, o: "uid=10001,gid=10001,mode=0755"}
