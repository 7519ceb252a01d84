# SPDX-License-Identifier: Apache-2.0
#
# Six nodes in three zones, from source:
#
#   docker compose -f deploy/compose.yaml up --build      (docker-compose 1.29 does as well)
#   shoal put fruit apple red
#   docker compose -f deploy/compose.yaml down            (-v: and remove what they stored, also the backups)
#
# Clients on this machine find node N at 127.0.0.1:740N, and clients in containers at nodeN:7401. These
# are two ports of the node, and each sends its clients on to addresses of the same kind. The dashboard
# is at http://127.0.0.1:7601/. For clients on other machines, publish another address than 127.0.0.1,
# and say it in SHOAL_ADVERTISE_CLIENT.
#
# manual/operate/compose.md says how to change one node at a time: `up -d` without a service restarts
# all changed nodes at once. Put these variables in deploy/.env, so that every command sees them:
#
#   SHOAL_PORT_1 to SHOAL_PORT_7                 the client ports, instead of 7401 to 7407
#   SHOAL_PORT_WEST1 to SHOAL_PORT_WEST3         those of the profile `regions`, instead of 7411 to 7413
#   SHOAL_PORT_HTTP, SHOAL_PORT_REDIS            those of the profile `gateway`, instead of 7480 and 7479
#   SHOAL_PORT_DASHBOARD, SHOAL_PORT_CART        those of the dashboard and the example, instead of 7601 and 7470
#   SHOAL_MEMORY_MAX=1GiB                        the memory of each node, instead of 9 % of the machine's
#   SHOAL_CLIENT_AUTH_FILE=/etc/shoal/clients    clients need a token (manual/operate/security.md)
#   SHOAL_GIVE_UP_AFTER, SHOAL_PURGE_DELAY       these settings, instead of 1 h and 1 min
#   SHOAL_TLS=required                           clients use TLS, with the profile `tls` (manual/operate/tls.md)
#
# With tokens, give `shoal repair` in a container `--token-file /etc/shoal/compose-keys.token`. If you
# mount a token file of your own, also mount compose-health.token and compose-keys.token in
# /etc/shoal, with a `read` and an `operate` token from it.
#
# For a Prometheus and a Grafana beside the nodes, add two services with their images, and give
# deploy/prometheus.yml the targets node1:7601 to node6:7601.
#
# This file sets no project name, because a new name would hide the volumes of existing clusters.
#
# A container that starts again may have another address. Its name is looked up when it starts, and
# gossip tells the others.

x-tls: &tls
  SHOAL_TLS: ${SHOAL_TLS:-off}
  SHOAL_CA_FILE: /etc/shoal/ca.pem   # for the tool

x-certify: &certify
  SHOAL_TLS: ${SHOAL_TLS:-off}
  SHOAL_CERTIFICATE_NAMES: ${SHOAL_CERTIFICATE_NAMES:-}   # more names, as DNS:db.example.com,IP:10.0.0.5
  CERTIFICATE_COPIES: /var/lib/shoal   # for the gateway, which must not see the key and the tokens

x-settings: &settings
  <<: *tls
  SHOAL_TLS_CERTIFICATE_FILE: /etc/shoal/node.pem
  SHOAL_CLUSTER_NAME: compose
  SHOAL_CLUSTER_KEY_FILE: /etc/shoal/cluster.key
  SHOAL_EXPECT: node1,node2,node3,node4,node5,node6
  SHOAL_JOIN: "true"
  SHOAL_GIVE_UP_AFTER:   # from your environment, if it is set there
  SHOAL_PURGE_DELAY:
  SHOAL_SEED: node1:7501,node2:7501,node3:7501
  SHOAL_LISTEN_NODE: 0.0.0.0:7501
  SHOAL_LISTEN_INTERNAL: 0.0.0.0:7401
  SHOAL_LISTEN_ADMIN: 0.0.0.0:7601
  # So six nodes may use 56 % of the machine's memory, and all ten of this file 94 %.
  SHOAL_NODES_PER_MACHINE: "8"
  SHOAL_MEMORY_MAX:
  SHOAL_CLIENT_OPEN: "true"   # to the containers; the ports below are only published on localhost
  SHOAL_CLIENT_AUTH_FILE: ${SHOAL_CLIENT_AUTH_FILE:-}   # /etc/shoal/clients requires tokens
  SHOAL_TOKEN_FILE: /etc/shoal/compose-health.token     # for the tool

x-west: &west
  <<: *settings
  SHOAL_REGION: west
  SHOAL_EXPECT: ""
  SHOAL_JOIN: "false"

# For the tool in a container of its own.
x-tool: &tool
  <<: *tls
  SHOAL_NODES: node1:7401,node2:7401,node3:7401,node4:7401,node5:7401,node6:7401

x-confined: &confined
  image: shoal:local
  pull_policy: never          # no registry has it
  init: true
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  logging:
    driver: json-file
    options: {max-size: 10m, max-file: "3"}

x-node: &node
  <<: *confined
  depends_on:
    keygen:
      condition: service_completed_successfully
  restart: unless-stopped
  stop_grace_period: 20s      # more than stop_timeout, within which a node drains
  healthcheck:
    test: [CMD, shoal, health]
    interval: 2s
    timeout: 3s
    retries: 3
    start_period: 20s

services:
  # Makes the cluster key, and tokens for the health checks and the services below, unless they exist.
  # With SHOAL_TLS it also makes an authority and the nodes' certificate.
  keygen:
    <<: *confined
    build:
      context: ..
      dockerfile: deploy/Dockerfile
      args: [SOURCE_COMMIT, BUILD_PGO, BUILD_TYPE]   # the Dockerfile explains them
    network_mode: none
    volumes: ["key:/etc/shoal", "gateway:/var/lib/shoal"]
    environment: *certify
    command: [shoal-secrets, /etc/shoal, init]

  # Renews the nodes' certificate, and prints their authority: docker compose run -T --rm tls >ca.pem
  tls:
    <<: *confined
    profiles: [tls]
    depends_on:
      keygen:
        condition: service_completed_successfully
    network_mode: none
    volumes: ["key:/etc/shoal", "gateway:/var/lib/shoal"]
    environment: *certify
    command: [shoal-secrets, /etc/shoal, tls]

  # Tokens for applications: docker compose run -T --rm tokens add app --allow write >app.token
  tokens:
    <<: *confined
    profiles: [tokens]
    network_mode: none
    volumes: ["key:/etc/shoal"]
    entrypoint: [shoal-secrets, /etc/shoal]

  # shoal key, for the volume with the key: docker compose run --rm keys add /etc/shoal/cluster.key
  keys:
    <<: *confined
    profiles: [keys]
    environment:
      <<: *tool
      SHOAL_TOKEN_FILE: /etc/shoal/compose-keys.token
    volumes: ["key:/etc/shoal"]
    entrypoint: [shoal, key]

  # The gateway, for clients of this machine: docker compose up -d gateway
  # With SHOAL_TLS=required it serves TLS too.
  gateway:
    <<: *node
    profiles: [gateway]
    stop_grace_period: 25s
    healthcheck: {disable: true}
    environment: *tool
    command:
      - sh
      - -c
      - >-
        [ "$$SHOAL_TLS" != required ] || set -- --serve-certificate-file /etc/shoal/node.pem;
        exec shoal gateway --insecure --hosts gateway --http 0.0.0.0:7480
        --redis 0.0.0.0:7479 "$$@"
    ports: ["127.0.0.1:${SHOAL_PORT_HTTP:-7480}:7480", "127.0.0.1:${SHOAL_PORT_REDIS:-7479}:7479"]
    volumes: ["gateway:/etc/shoal:ro"]

  # A backup every ten minutes (manual/operate/backup.md): docker compose --profile backup up -d backup
  backup:
    <<: *confined
    profiles: [backup]
    restart: unless-stopped
    environment:
      <<: *tool
      SHOAL_TOKEN_FILE: /etc/shoal/compose-backup.token
      BACKUP_DIR: /var/lib/shoal/backups
      BACKUP_SECONDS: ${BACKUP_SECONDS:-600}
      BACKUP_KEEP: ${BACKUP_KEEP:-1d,daily=30}
      BACKUP_COPY: ${BACKUP_COPY:-}         # rclone:REMOTE:BUCKET/PATH, if the image has rclone
      BACKUP_VERIFY_EVERY: ${BACKUP_VERIFY_EVERY:-1d}
      BACKUP_BUCKETS: ${BACKUP_BUCKETS:-}   # all
      BACKUP_FLAGS: ${BACKUP_FLAGS:-}       # such as --encryption-key-file
    volumes: ["key:/etc/shoal:ro", "backups:/var/lib/shoal"]
    command:
      - sh
      - -c
      - |
        while :; do
          shoal backup "$$BACKUP_DIR" $$BACKUP_BUCKETS --repeat-seconds=600 $$BACKUP_FLAGS \
            --keep="$$BACKUP_KEEP" --copy="$$BACKUP_COPY" --verify-every="$$BACKUP_VERIFY_EVERY"
          sleep "$$BACKUP_SECONDS"
        done

  # docker compose run --rm restore --bucket carts --at 2h
  restore:
    <<: *confined
    profiles: [restore]
    environment:
      <<: *tool
      SHOAL_TOKEN_FILE: /etc/shoal/compose-restore.token
    volumes: ["key:/etc/shoal:ro", "backups:/var/lib/shoal:ro"]
    tmpfs: [/tmp]
    entrypoint: [shoal, restore, /var/lib/shoal/backups]
    command: [--help]

  # An example application, at http://127.0.0.1:7470/carts/ann: docker compose up -d cart
  cart:
    <<: *confined
    profiles: [cart]
    image: shoal-cart:local
    build:
      context: ..
      dockerfile: deploy/cart/Dockerfile
    depends_on:   # the cluster forms when all six run
      node1: {condition: service_healthy}
      node2: {condition: service_healthy}
      node3: {condition: service_healthy}
      node4: {condition: service_healthy}
      node5: {condition: service_healthy}
      node6: {condition: service_healthy}
    environment:
      SHOAL_NODES: node1:7401,node2:7401,node3:7401
    ports: ["127.0.0.1:${SHOAL_PORT_CART:-7470}:8000"]

  node1:
    <<: *node
    environment:
      <<: *settings
      SHOAL_NAME: node1
      SHOAL_ZONE: a
      SHOAL_ADVERTISE_NODE: node1:7501
      SHOAL_LISTEN_CLIENT: 0.0.0.0:7400   # 7401 is its internal port
      SHOAL_ADVERTISE_CLIENT: 127.0.0.1:${SHOAL_PORT_1:-7401}
    ports: ["127.0.0.1:${SHOAL_PORT_1:-7401}:7400", "127.0.0.1:${SHOAL_PORT_DASHBOARD:-7601}:7601"]
    volumes: ["key:/etc/shoal:ro", "data1:/var/lib/shoal"]

  node2:
    <<: *node
    environment:
      <<: *settings
      SHOAL_NAME: node2
      SHOAL_ZONE: b
      SHOAL_ADVERTISE_NODE: node2:7501
      SHOAL_LISTEN_CLIENT: 0.0.0.0:7402
      SHOAL_ADVERTISE_CLIENT: 127.0.0.1:${SHOAL_PORT_2:-7402}
    ports: ["127.0.0.1:${SHOAL_PORT_2:-7402}:7402"]
    volumes: ["key:/etc/shoal:ro", "data2:/var/lib/shoal"]

  node3:
    <<: *node
    environment:
      <<: *settings
      SHOAL_NAME: node3
      SHOAL_ZONE: c
      SHOAL_ADVERTISE_NODE: node3:7501
      SHOAL_LISTEN_CLIENT: 0.0.0.0:7403
      SHOAL_ADVERTISE_CLIENT: 127.0.0.1:${SHOAL_PORT_3:-7403}
    ports: ["127.0.0.1:${SHOAL_PORT_3:-7403}:7403"]
    volumes: ["key:/etc/shoal:ro", "data3:/var/lib/shoal"]

  node4:
    <<: *node
    environment:
      <<: *settings
      SHOAL_NAME: node4
      SHOAL_ZONE: a
      SHOAL_ADVERTISE_NODE: node4:7501
      SHOAL_LISTEN_CLIENT: 0.0.0.0:7404
      SHOAL_ADVERTISE_CLIENT: 127.0.0.1:${SHOAL_PORT_4:-7404}
    ports: ["127.0.0.1:${SHOAL_PORT_4:-7404}:7404"]
    volumes: ["key:/etc/shoal:ro", "data4:/var/lib/shoal"]

  node5:
    <<: *node
    environment:
      <<: *settings
      SHOAL_NAME: node5
      SHOAL_ZONE: b
      SHOAL_ADVERTISE_NODE: node5:7501
      SHOAL_LISTEN_CLIENT: 0.0.0.0:7405
      SHOAL_ADVERTISE_CLIENT: 127.0.0.1:${SHOAL_PORT_5:-7405}
    ports: ["127.0.0.1:${SHOAL_PORT_5:-7405}:7405"]
    volumes: ["key:/etc/shoal:ro", "data5:/var/lib/shoal"]

  node6:
    <<: *node
    environment:
      <<: *settings
      SHOAL_NAME: node6
      SHOAL_ZONE: c
      SHOAL_ADVERTISE_NODE: node6:7501
      SHOAL_LISTEN_CLIENT: 0.0.0.0:7406
      SHOAL_ADVERTISE_CLIENT: 127.0.0.1:${SHOAL_PORT_6:-7406}
    ports: ["127.0.0.1:${SHOAL_PORT_6:-7406}:7406"]
    volumes: ["key:/etc/shoal:ro", "data6:/var/lib/shoal"]

  # A seventh node, which joins the running cluster: docker compose up -d node7
  # While it is a member, keep COMPOSE_PROFILES=grow in .env.
  # For more nodes, copy this service and its volume.
  node7:
    <<: *node
    profiles: [grow]
    environment:
      <<: *settings
      SHOAL_NAME: node7
      SHOAL_ZONE: a
      SHOAL_EXPECT: ""
      SHOAL_ADVERTISE_NODE: node7:7501
      SHOAL_LISTEN_CLIENT: 0.0.0.0:7407
      SHOAL_ADVERTISE_CLIENT: 127.0.0.1:${SHOAL_PORT_7:-7407}
    ports: ["127.0.0.1:${SHOAL_PORT_7:-7407}:7407"]
    volumes: ["key:/etc/shoal:ro", "data7:/var/lib/shoal"]

  # A second region. Start it, and then add it with `shoal region add`: see manual/operate/compose.md.
  # While it is part of the cluster, keep COMPOSE_PROFILES=regions in .env.
  west1:
    <<: *node
    profiles: [regions]
    environment:
      <<: *west
      SHOAL_NAME: west1
      SHOAL_ZONE: a
      SHOAL_ADVERTISE_NODE: west1:7501
      SHOAL_LISTEN_CLIENT: 0.0.0.0:7411
      SHOAL_ADVERTISE_CLIENT: 127.0.0.1:${SHOAL_PORT_WEST1:-7411}
    ports: ["127.0.0.1:${SHOAL_PORT_WEST1:-7411}:7411"]
    volumes: ["key:/etc/shoal:ro", "west1:/var/lib/shoal"]

  west2:
    <<: *node
    profiles: [regions]
    environment:
      <<: *west
      SHOAL_NAME: west2
      SHOAL_ZONE: b
      SHOAL_ADVERTISE_NODE: west2:7501
      SHOAL_LISTEN_CLIENT: 0.0.0.0:7412
      SHOAL_ADVERTISE_CLIENT: 127.0.0.1:${SHOAL_PORT_WEST2:-7412}
    ports: ["127.0.0.1:${SHOAL_PORT_WEST2:-7412}:7412"]
    volumes: ["key:/etc/shoal:ro", "west2:/var/lib/shoal"]

  west3:
    <<: *node
    profiles: [regions]
    environment:
      <<: *west
      SHOAL_NAME: west3
      SHOAL_ZONE: c
      SHOAL_ADVERTISE_NODE: west3:7501
      SHOAL_LISTEN_CLIENT: 0.0.0.0:7413
      SHOAL_ADVERTISE_CLIENT: 127.0.0.1:${SHOAL_PORT_WEST3:-7413}
    ports: ["127.0.0.1:${SHOAL_PORT_WEST3:-7413}:7413"]
    volumes: ["key:/etc/shoal:ro", "west3:/var/lib/shoal"]

volumes:
  key:
  gateway:
  backups:
  data1:
  data2:
  data3:
  data4:
  data5:
  data6:
  data7:
  west1:
  west2:
  west3:
