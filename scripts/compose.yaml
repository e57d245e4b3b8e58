# A cluster of three shards with one replica each, on one Docker host.
#
#   SEXTANT_PASSWORD=... docker compose -f scripts/compose.yaml up --wait
name: sextant

x-node: &node
  image: ${SEXTANT_IMAGE:-sextant}
  # The shared directives are in the entrypoint, so that each service's command can add its own.
  entrypoint: [
    /usr/bin/sextant, server,
    --cluster-enabled, "yes",
    --cluster-seeds, node1, node2, node3, node4, node5, node6,
    --cluster-shards, "3",
    --cluster-replicas, "1",
    --cluster-node-timeout, "5000",
    --cluster-endpoint-port, "6380",
    --appendonly, "yes",
    --save, "",
    --maxmemory, "${SEXTANT_MAXMEMORY:-512mb}",
    --requirepass, &password "${SEXTANT_PASSWORD:?set it to the password of the cluster}",
    --masterauth, *password,
  ]
  environment:
    REDISCLI_AUTH: *password
  healthcheck:
    test: [CMD, /usr/bin/sextant, cluster, check, "127.0.0.1:6379"]
    interval: 10s
    start_period: 1m
  read_only: true
  restart: unless-stopped
  stop_grace_period: 2m

services:
  node1:
    <<: *node
    command: [--cluster-announce-hostname, node1]
    volumes: ["node1:/data"]
    # The endpoint port: clients on the host cannot follow redirections to container addresses.
    ports: ["127.0.0.1:${SEXTANT_PORT:-6379}:6380"]
  node2:
    <<: *node
    command: [--cluster-announce-hostname, node2]
    volumes: ["node2:/data"]
  node3:
    <<: *node
    command: [--cluster-announce-hostname, node3]
    volumes: ["node3:/data"]
  node4:
    <<: *node
    command: [--cluster-announce-hostname, node4]
    volumes: ["node4:/data"]
  node5:
    <<: *node
    command: [--cluster-announce-hostname, node5]
    volumes: ["node5:/data"]
  node6:
    <<: *node
    command: [--cluster-announce-hostname, node6]
    volumes: ["node6:/data"]

volumes:
  node1:
  node2:
  node3:
  node4:
  node5:
  node6:
