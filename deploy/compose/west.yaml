# SPDX-License-Identifier: Apache-2.0
#
# Three nodes for a second region. Add regions to COMPOSE_PROFILES in .env, and keep it there while they
# are members. Then start them, and add them to the cluster:
#
#   docker compose up -d west1 west2 west3
#   shoal region add west --copies 3 west1 west2 west3 --wait
x-west: &west {SHOAL_REGION: west, SHOAL_EXPECT: "", SHOAL_JOIN: "false"}

services:
  west1:
    extends: {file: node.yaml, service: node}
    environment:
      <<: *west
      SHOAL_NAME: west1
      SHOAL_ZONE: a
      SHOAL_ADVERTISE_NODE: west1:7501
      SHOAL_LISTEN_CLIENT: 0.0.0.0:7411
      SHOAL_ADVERTISE_CLIENT: 127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_WEST1:-7411}
    ports: ["127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_WEST1:-7411}:7411"]
    volumes: ["west1:/var/lib/shoal"]

  west2:
    extends: {file: node.yaml, service: node}
    environment:
      <<: *west
      SHOAL_NAME: west2
      SHOAL_ZONE: b
      SHOAL_ADVERTISE_NODE: west2:7501
      SHOAL_LISTEN_CLIENT: 0.0.0.0:7412
      SHOAL_ADVERTISE_CLIENT: 127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_WEST2:-7412}
    ports: ["127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_WEST2:-7412}:7412"]
    volumes: ["west2:/var/lib/shoal"]

  west3:
    extends: {file: node.yaml, service: node}
    environment:
      <<: *west
      SHOAL_NAME: west3
      SHOAL_ZONE: c
      SHOAL_ADVERTISE_NODE: west3:7501
      SHOAL_LISTEN_CLIENT: 0.0.0.0:7413
      SHOAL_ADVERTISE_CLIENT: 127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_WEST3:-7413}
    ports: ["127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_WEST3:-7413}:7413"]
    volumes: ["west3:/var/lib/shoal"]
