# SPDX-License-Identifier: Apache-2.0
#
# A cluster of six nodes in three zones, built from source. In this folder:
#
#   docker compose up --build -d            starts node1 to node6, and three helpers
#   docker compose exec cluster shoal status
#   docker compose --profile '*' down       stops all; with -v, it also deletes the data and the backups
#
# Clients on this machine find node N at 127.0.0.1:740N, and clients in containers at nodeN:7401.
# The dashboard is at http://127.0.0.1:7601/. All ${VARIABLES} are optional, and come from a file `.env`.
# manual/operate/compose-cluster.md explains them, and how to restart one node at a time.

x-node: &node   # What all nodes share: the image, the cluster key, the common settings and a health check.
  extends: {file: compose/node.yaml, service: node}
  depends_on: &setup {shoal-setup: {condition: service_completed_successfully}}

# The folder with your shoald.conf. Compose needs a source here, so `key` is a placeholder if you name none.
x-settings: &settings ${SHOAL_SETTINGS_DIR:-key}:/settings:ro

services:
  node1:
    <<: *node
    environment:
      SHOAL_NAME: node1
      SHOAL_ZONE: a
      SHOAL_ADVERTISE_NODE: node1:7501   # for other nodes
      SHOAL_LISTEN_CLIENT: 0.0.0.0:7400  # for clients on this machine, because containers use 7401
      SHOAL_ADVERTISE_CLIENT: 127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_1:-7401}
    ports:
      - "127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_1:-7401}:7400"
      - "127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_DASHBOARD:-7601}:7601"
    volumes: ["data1:/var/lib/shoal", *settings]

  node2:
    <<: *node
    environment:
      SHOAL_NAME: node2
      SHOAL_ZONE: b
      SHOAL_ADVERTISE_NODE: node2:7501
      SHOAL_LISTEN_CLIENT: 0.0.0.0:7402
      SHOAL_ADVERTISE_CLIENT: 127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_2:-7402}
    ports: ["127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_2:-7402}:7402"]
    volumes: ["data2:/var/lib/shoal", *settings]

  node3:
    <<: *node
    environment:
      SHOAL_NAME: node3
      SHOAL_ZONE: c
      SHOAL_ADVERTISE_NODE: node3:7501
      SHOAL_LISTEN_CLIENT: 0.0.0.0:7403
      SHOAL_ADVERTISE_CLIENT: 127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_3:-7403}
    ports: ["127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_3:-7403}:7403"]
    volumes: ["data3:/var/lib/shoal", *settings]

  node4:
    <<: *node
    environment:
      SHOAL_NAME: node4
      SHOAL_ZONE: a
      SHOAL_ADVERTISE_NODE: node4:7501
      SHOAL_LISTEN_CLIENT: 0.0.0.0:7404
      SHOAL_ADVERTISE_CLIENT: 127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_4:-7404}
    ports: ["127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_4:-7404}:7404"]
    volumes: ["data4:/var/lib/shoal", *settings]

  node5:
    <<: *node
    environment:
      SHOAL_NAME: node5
      SHOAL_ZONE: b
      SHOAL_ADVERTISE_NODE: node5:7501
      SHOAL_LISTEN_CLIENT: 0.0.0.0:7405
      SHOAL_ADVERTISE_CLIENT: 127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_5:-7405}
    ports: ["127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_5:-7405}:7405"]
    volumes: ["data5:/var/lib/shoal", *settings]

  node6:
    <<: *node
    environment:
      SHOAL_NAME: node6
      SHOAL_ZONE: c
      SHOAL_ADVERTISE_NODE: node6:7501
      SHOAL_LISTEN_CLIENT: 0.0.0.0:7406
      SHOAL_ADVERTISE_CLIENT: 127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_6:-7406}
    ports: ["127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_6:-7406}:7406"]
    volumes: ["data6:/var/lib/shoal", *settings]

  # To grow a running cluster, add grow to COMPOSE_PROFILES in .env, so that `up` and `stop` include this
  # spare node. Then run `docker compose up -d node7`, and it takes over its share of the data.
  # For an eighth node, copy this one. Replace every node7, data7, SHOAL_PORT_7 and 7407, choose zone b,
  # and add data8 to `volumes` below. Before you delete a node, run `shoal remove node7 --wait`.
  node7:
    <<: *node
    profiles: [grow]
    environment:
      SHOAL_NAME: node7
      SHOAL_ZONE: a
      SHOAL_EXPECT: ""   # It joins the running cluster, and does not wait to form a new one.
      SHOAL_ADVERTISE_NODE: node7:7501
      SHOAL_LISTEN_CLIENT: 0.0.0.0:7407
      SHOAL_ADVERTISE_CLIENT: 127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_7:-7407}
    ports: ["127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_7:-7407}:7407"]
    volumes: ["data7:/var/lib/shoal", *settings]

  # The first helper runs before the nodes. It builds the image, makes the cluster key, and exits.
  shoal-setup: {extends: {file: compose/setup.yaml, service: setup}, volumes: [*settings]}

  # The second waits until the nodes serve, and exits.
  shoal-ready:
    extends: {file: compose/tool.yaml, service: ready}
    depends_on: [node1, node2, node3, node4, node5, node6]

  # The third starts then, and has the tool `shoal`. Give your application `depends_on: [cluster]`.
  cluster:
    extends: {file: compose/tool.yaml, service: cluster}
    depends_on: {shoal-ready: {condition: service_completed_successfully}}

  # To run one of these, and keep it up to date, add its profile to .env: COMPOSE_PROFILES=backup,gateway
  # They are HTTP and Redis access, backups, an example application, and a second region.
  gateway: {profiles: [gateway], extends: {file: compose/gateway.yaml, service: gateway}, depends_on: *setup}
  backup: {profiles: [backup], extends: {file: compose/backup.yaml, service: backup}}
  cart: {profiles: [cart], extends: {file: compose/cart.yaml, service: cart}, depends_on: [cluster]}
  west1: &west {profiles: [regions], extends: {file: compose/west.yaml, service: west1},
                depends_on: *setup, volumes: [*settings]}
  west2: {<<: *west, extends: {file: compose/west.yaml, service: west2}}
  west3: {<<: *west, extends: {file: compose/west.yaml, service: west3}}

  # These are commands, as in: docker compose run --rm restore. Their files say what they do.
  restore: {profiles: [restore], extends: {file: compose/backup.yaml, service: restore}}
  shoal-check: {profiles: [check], extends: {file: compose/setup.yaml, service: check}, volumes: [*settings]}
  tls: {profiles: [tls], extends: {file: compose/secrets.yaml, service: tls}, depends_on: *setup}
  tokens: {profiles: [tokens], extends: {file: compose/secrets.yaml, service: tokens}}
  keys: {profiles: [keys], extends: {file: compose/secrets.yaml, service: keys}}

volumes: {data1: {}, data2: {}, data3: {}, data4: {}, data5: {}, data6: {}, data7: {},
          west1: {}, west2: {}, west3: {}, key: {}, gateway: {}, backups: {}}
