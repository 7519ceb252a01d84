# SPDX-License-Identifier: Apache-2.0
#
# The services that tell an application when to start, and that give you the tool.
services:
  # Exits when the cluster serves, even if a node does not.
  ready: &operator
    extends: {file: container.yaml, service: tool}
    environment: &environment
      SHOAL_TOKEN_FILE: /etc/shoal/compose-keys.token
    volumes: ["key:/etc/shoal:ro"]
    command: [shoal-wait-ready]

  # The place for the tool, whichever node is down: docker compose exec cluster shoal status
  cluster:
    <<: *operator
    restart: unless-stopped
    volumes: ["key:/etc/shoal:ro", /tmp]   # an export keeps a temporary copy of the registers in /tmp
    environment:
      <<: *environment
      # For the script /host/shoal, which runs the tool on the host.
      HOST_ADDRESSES: >-
        node1=127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_1:-7401}
        node2=127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_2:-7402}
        node3=127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_3:-7403}
        node4=127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_4:-7404}
        node5=127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_5:-7405}
        node6=127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_6:-7406}
        node7=127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_7:-7407}
        west1=127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_WEST1:-7411}
        west2=127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_WEST2:-7412}
        west3=127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_WEST3:-7413}
    command: [sleep, infinity]
