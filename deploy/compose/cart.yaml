# SPDX-License-Identifier: Apache-2.0
#
# An example application, at http://127.0.0.1:7470/carts/ann. To run it, add cart to COMPOSE_PROFILES in .env.
services:
  cart:
    extends: {file: container.yaml, service: container}
    image: shoal-cart:for-${COMPOSE_PROJECT_NAME:-deploy}
    build:
      context: ../..
      dockerfile: deploy/cart/Dockerfile
    restart: unless-stopped
    healthcheck:
      test: [CMD, bash, -c, ": </dev/tcp/127.0.0.1/8000"]
      interval: 2s
      retries: 30
    environment:
      SHOAL_NODES: node1:7401,node2:7401,node3:7401
    ports: ["127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_CART:-7470}:8000"]
