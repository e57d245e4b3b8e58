# Ways in which applications run the official images. The test starts one service at a time, and changes only IMAGE.
x-common: &common
  image: ${IMAGE}
  stop_grace_period: 1m # without one, Podman 4.3 kills a Compose service at once, including Redis
  ports: ["127.0.0.1:${SEXTANT_PORT}:6379"]
  volumes: ["data:/data"]

services:
  no-command: *common

  valkey-flags:
    <<: *common
    command: valkey-server --save 30 1 --loglevel warning

  ping:
    <<: *common
    healthcheck: {interval: 2s, retries: 30, test: [CMD, redis-cli, ping]}

  only-flags:
    <<: *common
    command: --save 60 1 --loglevel warning
    healthcheck: {interval: 2s, retries: 30, test: [CMD-SHELL, "redis-cli ping | grep PONG"]}

  config-file:
    <<: *common
    command: /usr/local/etc/redis/redis.conf
    volumes: ["data:/data", "./redis.conf:/usr/local/etc/redis/redis.conf:ro"]
    healthcheck: {interval: 2s, retries: 30, test: "redis-cli ping || exit 1"}

  bind-mount:
    <<: *common
    command: redis-server --requirepass ${SEXTANT_PASSWORD}
    environment: {REDISCLI_AUTH: "${SEXTANT_PASSWORD}"}
    volumes: ["${HOST_DIR}:/data"]
    healthcheck: {interval: 2s, retries: 30, test: [CMD-SHELL, "redis-cli ping | grep -q PONG"]}

  shell:
    <<: *common
    command:
      - sh
      - -c
      - |
        redis-server --requirepass "$$PASSWORD"
    environment: {PASSWORD: "${SEXTANT_PASSWORD}"}

  valkey-shell:
    <<: *common
    command: [sh, -c, "valkey-server --appendonly yes --requirepass $$PASSWORD"]
    environment: {PASSWORD: "${SEXTANT_PASSWORD}"}
    healthcheck: {interval: 2s, retries: 30, test: '[ $$(valkey-cli --pass "$$PASSWORD" ping) = PONG ]'}

volumes:
  data:
