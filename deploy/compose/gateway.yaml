# SPDX-License-Identifier: Apache-2.0
#
# The gateway for HTTP and Redis clients, at gateway:7480 and gateway:7479 for containers.
# To run it, add gateway to COMPOSE_PROFILES in .env.
# With SHOAL_TLS=required it serves TLS too. Plain text is accepted because the ports stay on this machine.
services:
  gateway:
    extends: {file: container.yaml, service: tool}
    restart: unless-stopped
    stop_grace_period: 25s
    environment: {SHOAL_UNDER_COMPOSE: "1"}   # accepts plain text; an image of 0.15 would refuse a flag
    healthcheck:   # node.yaml explains these times
      test: [CMD, shoal-health-check, gateway]
      interval: 2s
      timeout: 45s
      retries: 3
      start_period: 1m
    command:
      - sh
      - -c
      - >-
        [ "$$SHOAL_TLS" != required ] || set -- --serve-certificate-file /etc/shoal/node.pem;
        exec shoal gateway --insecure --hosts gateway --http 0.0.0.0:7480
        --redis 0.0.0.0:7479 "$$@"
    ports:
      - "127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_HTTP:-7480}:7480"
      - "127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_REDIS:-7479}:7479"
    volumes: ["gateway:/etc/shoal:ro"]
