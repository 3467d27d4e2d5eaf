# A three-node cluster with client ports 2379, 2479 and 2579 on the host's loopback interface:
#   CAPSTAN_MODE=ap docker compose -f deploy/compose.yaml up --build --wait
name: capstan

x-node: &node
  build:
    context: ..
    dockerfile: deploy/Dockerfile
  environment:
    CAPSTAN_MODE: ${CAPSTAN_MODE:-cp}
    # A data directory belongs to one mode, so each mode has its own.
    CAPSTAN_DATA_DIR: /var/lib/capstan/${CAPSTAN_MODE:-cp}
    CAPSTAN_LISTEN: 0.0.0.0:2379
    CAPSTAN_JOIN: n1=n1:2379,n2=n2:2379,n3=n3:2379
  healthcheck:
    test: [CMD, curl, -fsS, --noproxy, "*", "http://127.0.0.1:2379/readyz"]
    interval: 2s
    timeout: 5s
    start_period: 60s
  restart: unless-stopped
  # A stopping node first hands its unreplicated AP writes to a peer.
  stop_grace_period: 5m
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

services:
  n1:
    <<: *node
    command: [serve, --name=n1]
    ports: ["127.0.0.1:2379:2379"]
    volumes: ["n1:/var/lib/capstan"]
  n2:
    <<: *node
    command: [serve, --name=n2]
    ports: ["127.0.0.1:2479:2379"]
    volumes: ["n2:/var/lib/capstan"]
  n3:
    <<: *node
    command: [serve, --name=n3]
    ports: ["127.0.0.1:2579:2379"]
    volumes: ["n3:/var/lib/capstan"]

volumes:
  n1:
  n2:
  n3:
