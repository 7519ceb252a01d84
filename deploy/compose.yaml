# SPDX-License-Identifier: Apache-2.0
#
# Six nodes in three zones, from source. In this folder:
#
#   docker compose up --build -d
#   docker compose cp cluster:/host/shoal . && ./shoal put fruit apple red
#   docker compose --profile '*' down       (-v: and remove what they stored, also the backups)
#
# Clients on this machine find node N at 127.0.0.1:740N, and clients in containers at nodeN:7401. The
# dashboard is at http://127.0.0.1:7601/.
#
# manual/operate/compose.md shows how to run your application beside the nodes.
# manual/operate/compose-cluster.md explains the settings and the variables of `.env`, and
# says how to change one node at a time: `up -d` without a service restarts all changed nodes at once.
#
# This file must also work with docker-compose 1.29, which refuses keys that it does not know.
# It sets no project name, because a new name would hide the volumes of existing clusters.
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
  SETTINGS_DIR: ${SHOAL_SETTINGS_DIR:-}
  SHOAL_TOKEN_FILE: /etc/shoal/compose-health.token   # for the tool
  # These describe the containers, so shoal-check-settings refuses them in the user's file.
  SHOAL_TLS_CERTIFICATE_FILE: /etc/shoal/node.pem
  SHOAL_CLUSTER_NAME: compose
  SHOAL_CLUSTER_KEY_FILE: /etc/shoal/cluster.key
  SHOAL_EXPECT: node1,node2,node3,node4,node5,node6
  SHOAL_JOIN: "true"
  SHOAL_SEED: node1:7501,node2:7501,node3:7501
  SHOAL_LISTEN_NODE: 0.0.0.0:7501
  SHOAL_LISTEN_INTERNAL: 0.0.0.0:7401
  SHOAL_LISTEN_ADMIN: 0.0.0.0:7601
  SHOAL_CLIENT_OPEN: "true"   # to the containers; the ports below are only published on localhost
  # So six nodes may use 56 % of the machine's memory, and all ten of this file 94 %.
  SHOAL_NODES_PER_MACHINE: ${SHOAL_NODES_PER_MACHINE:-8}
  # Every other setting may come from `.env`; an empty one counts as unset. Under `include`, a key
  # without a value would miss the `.env` of this folder.
  SHOAL_ADMIN_HOST: ${SHOAL_ADMIN_HOST:-}
  SHOAL_ADMIN_SHOWS_NAMES: ${SHOAL_ADMIN_SHOWS_NAMES:-}
  SHOAL_ASSUME_NO_ROLLBACK: ${SHOAL_ASSUME_NO_ROLLBACK:-}
  SHOAL_CLIENT_AUTH_FILE: ${SHOAL_CLIENT_AUTH_FILE:-}
  SHOAL_CLIENT_BYTES_MAX: ${SHOAL_CLIENT_BYTES_MAX:-}
  SHOAL_CLIENT_REQUESTS_MAX: ${SHOAL_CLIENT_REQUESTS_MAX:-}
  SHOAL_COMPRESSION: ${SHOAL_COMPRESSION:-}
  SHOAL_CONNECTIONS_MAX: ${SHOAL_CONNECTIONS_MAX:-}
  SHOAL_CORE_DUMPS: ${SHOAL_CORE_DUMPS:-}
  SHOAL_DISK_FREE_MIN: ${SHOAL_DISK_FREE_MIN:-}
  SHOAL_EPOCH_MS: ${SHOAL_EPOCH_MS:-}
  SHOAL_GIVE_UP_AFTER: ${SHOAL_GIVE_UP_AFTER:-}
  SHOAL_GROUP_BYTES_MAX: ${SHOAL_GROUP_BYTES_MAX:-}
  SHOAL_GROUP_KEYS_MAX: ${SHOAL_GROUP_KEYS_MAX:-}
  SHOAL_HINT_BYTES_MAX: ${SHOAL_HINT_BYTES_MAX:-}
  SHOAL_INFLIGHT_BYTES_MAX: ${SHOAL_INFLIGHT_BYTES_MAX:-}
  SHOAL_IO_URING: ${SHOAL_IO_URING:-}
  SHOAL_LOG_LEVEL: ${SHOAL_LOG_LEVEL:-}
  SHOAL_LOOPS: ${SHOAL_LOOPS:-}
  SHOAL_LOOP_PORT_STEP: ${SHOAL_LOOP_PORT_STEP:-}
  SHOAL_MEMORY_MAX: ${SHOAL_MEMORY_MAX:-}
  SHOAL_N_MAX: ${SHOAL_N_MAX:-}
  SHOAL_OBJECT_BYTES_MAX: ${SHOAL_OBJECT_BYTES_MAX:-}
  SHOAL_PARTITIONS: ${SHOAL_PARTITIONS:-}
  SHOAL_PURGE_DELAY: ${SHOAL_PURGE_DELAY:-}
  SHOAL_READ_REPAIR_CHANCE: ${SHOAL_READ_REPAIR_CHANCE:-}
  SHOAL_REORDER_LOG: ${SHOAL_REORDER_LOG:-}
  SHOAL_REPAIR_BYTES_PER_SECOND: ${SHOAL_REPAIR_BYTES_PER_SECOND:-}
  SHOAL_SEGMENT_BYTES: ${SHOAL_SEGMENT_BYTES:-}
  SHOAL_SIBLINGS_MAX: ${SHOAL_SIBLINGS_MAX:-}
  SHOAL_SLOW_REQUEST: ${SHOAL_SLOW_REQUEST:-}
  SHOAL_STOP_TIMEOUT: ${SHOAL_STOP_TIMEOUT:-}
  SHOAL_TLS_CLIENT_CA_FILE: ${SHOAL_TLS_CLIENT_CA_FILE:-}
  SHOAL_TLS_KEY_FILE: ${SHOAL_TLS_KEY_FILE:-}
  SHOAL_UNSYNCED_BYTES_MAX: ${SHOAL_UNSYNCED_BYTES_MAX:-}
  SHOAL_VALUE_BYTES_MAX: ${SHOAL_VALUE_BYTES_MAX:-}
  SHOAL_WAITING_REQUESTS_MAX: ${SHOAL_WAITING_REQUESTS_MAX:-}
  SHOAL_WAN_RATE: ${SHOAL_WAN_RATE:-}
  SHOAL_WEIGHT: ${SHOAL_WEIGHT:-}

# The folder is mounted, and not the file, because editors save by replacing a file, and a container
# would keep the old one. If the user has no such folder, the volume `key` only fills its place.
x-settings-dir: &settings-dir ${SHOAL_SETTINGS_DIR:-key}:/settings:ro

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
  # Each project has an image of its own, so that no other project's build changes its release.
  # docker-compose 1.29 does not set this variable by itself.
  image: shoal:for-${COMPOSE_PROJECT_NAME:-deploy}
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
    shoal-setup: {condition: service_completed_successfully}
  command: [sh, -c, "exec shoald $${SETTINGS_DIR:+--config /settings/shoald.conf}"]
  restart: unless-stopped
  stop_grace_period: 20s      # more than stop_timeout, within which a node drains
  healthcheck: &healthcheck
    test: [CMD, shoal-health-check, node]
    interval: 2s              # while the container is healthy, each check waits 40 s by itself
    timeout: 45s
    retries: 3
    start_period: 1m

x-build: &build
  context: ..
  dockerfile: deploy/Dockerfile
  args:   # the Dockerfile explains them
    SOURCE_COMMIT: ${SOURCE_COMMIT:-}
    BUILD_PGO: ${BUILD_PGO:-yes}
    BUILD_TYPE: ${SHOAL_BUILD_TYPE:-}

# The check of the settings needs the nodes' variables, and the files that those name.
x-check: &check
  <<: *confined
  build: *build
  network_mode: none
  environment: &check-environment
    <<: [*settings, *certify]
    SHOAL_ADVERTISE_NODE: localhost:7501
    SHOAL_LISTEN_CLIENT: 0.0.0.0:7400
    SHOAL_ADVERTISE_CLIENT: localhost:7400
  command:
    - sh
    - -ec
    - |
      shoal-secrets /etc/shoal init
      unset SHOAL_CERTIFICATE_NAMES   # shoald would warn that it has no such setting
      exec shoal-check-settings /settings/shoald.conf "$$SETTINGS_DIR" /nodes/*

services:
  # Builds the image. Makes the cluster key, and tokens for the health checks and the services below,
  # unless they exist. With SHOAL_TLS it also makes an authority and the nodes' certificate. Then it
  # checks the user's settings, as far as it can without the nodes' volumes. It does not mount those,
  # because its stopped container would keep users from removing one.
  shoal-setup:
    <<: *check
    environment:
      <<: *check-environment
      # These may name files that a user mounts only into the nodes.
      SHOAL_CLIENT_AUTH_FILE: ""
      SHOAL_TLS_CLIENT_CA_FILE: ""
      SHOAL_TLS_KEY_FILE: ""
    volumes: ["key:/etc/shoal", *settings-dir, "gateway:/var/lib/shoal"]

  # The whole check, before a change of settings: docker compose run --rm shoal-check
  shoal-check:
    <<: *check
    profiles: [check]
    volumes:
      - key:/etc/shoal
      - *settings-dir
      - gateway:/var/lib/shoal
      - data1:/nodes/node1
      - data2:/nodes/node2
      - data3:/nodes/node3
      - data4:/nodes/node4
      - data5:/nodes/node5
      - data6:/nodes/node6

  # For files and scripts that were written for 0.7 or before. As then, `up` and `build keygen` make
  # the image shoal:local, and `run keygen` fails for wrong settings. `up` starts no such container.
  keygen:
    <<: *confined
    image: shoal:local
    build:
      <<: *build
      target: shared
    scale: 0
    depends_on:
      shoal-setup: {condition: service_completed_successfully}
    network_mode: none
    command: [sh, -c, ":"]

  # Ends when the cluster serves, even if a node does not.
  shoal-ready:
    <<: *confined
    depends_on: [node1, node2, node3, node4, node5, node6]
    environment: &operator
      <<: *tool
      SHOAL_TOKEN_FILE: /etc/shoal/compose-keys.token
    volumes: ["key:/etc/shoal:ro"]
    command: [shoal-wait-ready]

  # Starts when the cluster serves, so an application needs only `depends_on: [cluster]`. It is also
  # the place for the tool, whichever node is down: docker compose exec cluster shoal status
  cluster:
    <<: *confined
    depends_on:
      shoal-ready: {condition: service_completed_successfully}
    restart: unless-stopped
    environment:
      <<: *operator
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
    volumes: ["key:/etc/shoal:ro"]
    command: [sleep, infinity]

  # Renews the nodes' certificate, and prints their authority: docker compose run -T --rm tls >ca.pem
  tls:
    <<: *confined
    profiles: [tls]
    depends_on:
      shoal-setup: {condition: service_completed_successfully}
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
    environment: *operator
    volumes: ["key:/etc/shoal"]
    entrypoint: [shoal, key]

  # The gateway, at gateway:7480 for containers: docker compose up -d gateway
  # For a service of yours to depend on it, put COMPOSE_PROFILES=gateway in .env.
  # With SHOAL_TLS=required it serves TLS too.
  gateway:
    <<: *node
    profiles: [gateway]
    stop_grace_period: 25s
    healthcheck:
      <<: *healthcheck
      test: [CMD, shoal-health-check, gateway]
    environment: *tool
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

  # A backup every ten minutes (manual/operate/backup.md): docker compose --profile backup up -d backup
  backup:
    <<: *confined
    profiles: [backup]
    restart: unless-stopped
    environment:
      <<: *tool
      SHOAL_TOKEN_FILE: /etc/shoal/compose-backup.token
      BACKUP_DIR: &backup-dir ${SHOAL_BACKUP_DIR:-/var/lib/shoal/backups}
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
    entrypoint: [shoal, restore, *backup-dir]
    command: [--help]

  # An example application, at http://127.0.0.1:7470/carts/ann: docker compose up -d --wait cart
  cart:
    <<: *confined
    profiles: [cart]
    image: shoal-cart:for-${COMPOSE_PROJECT_NAME:-deploy}
    build:
      context: ..
      dockerfile: deploy/cart/Dockerfile
    depends_on: [cluster]
    restart: unless-stopped
    healthcheck:
      test: [CMD, bash, -c, ": </dev/tcp/127.0.0.1/8000"]
      interval: 2s
      retries: 30
    environment:
      SHOAL_NODES: node1:7401,node2:7401,node3:7401
    ports: ["127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_CART:-7470}:8000"]

  node1:
    <<: *node
    environment:
      <<: *settings
      SHOAL_NAME: node1
      SHOAL_ZONE: a
      SHOAL_ADVERTISE_NODE: node1:7501
      SHOAL_LISTEN_CLIENT: 0.0.0.0:7400   # 7401 is its internal port
      SHOAL_ADVERTISE_CLIENT: 127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_1:-7401}
    ports:
      - "127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_1:-7401}:7400"
      - "127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_DASHBOARD:-7601}:7601"
    volumes: ["key:/etc/shoal:ro", *settings-dir, "data1:/var/lib/shoal"]

  node2:
    <<: *node
    environment:
      <<: *settings
      SHOAL_NAME: node2
      SHOAL_ZONE: b
      SHOAL_ADVERTISE_NODE: node2:7501
      SHOAL_LISTEN_CLIENT: 0.0.0.0:7402
      SHOAL_ADVERTISE_CLIENT: 127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_2:-7402}
    ports: ["127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_2:-7402}:7402"]
    volumes: ["key:/etc/shoal:ro", *settings-dir, "data2:/var/lib/shoal"]

  node3:
    <<: *node
    environment:
      <<: *settings
      SHOAL_NAME: node3
      SHOAL_ZONE: c
      SHOAL_ADVERTISE_NODE: node3:7501
      SHOAL_LISTEN_CLIENT: 0.0.0.0:7403
      SHOAL_ADVERTISE_CLIENT: 127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_3:-7403}
    ports: ["127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_3:-7403}:7403"]
    volumes: ["key:/etc/shoal:ro", *settings-dir, "data3:/var/lib/shoal"]

  node4:
    <<: *node
    environment:
      <<: *settings
      SHOAL_NAME: node4
      SHOAL_ZONE: a
      SHOAL_ADVERTISE_NODE: node4:7501
      SHOAL_LISTEN_CLIENT: 0.0.0.0:7404
      SHOAL_ADVERTISE_CLIENT: 127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_4:-7404}
    ports: ["127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_4:-7404}:7404"]
    volumes: ["key:/etc/shoal:ro", *settings-dir, "data4:/var/lib/shoal"]

  node5:
    <<: *node
    environment:
      <<: *settings
      SHOAL_NAME: node5
      SHOAL_ZONE: b
      SHOAL_ADVERTISE_NODE: node5:7501
      SHOAL_LISTEN_CLIENT: 0.0.0.0:7405
      SHOAL_ADVERTISE_CLIENT: 127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_5:-7405}
    ports: ["127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_5:-7405}:7405"]
    volumes: ["key:/etc/shoal:ro", *settings-dir, "data5:/var/lib/shoal"]

  node6:
    <<: *node
    environment:
      <<: *settings
      SHOAL_NAME: node6
      SHOAL_ZONE: c
      SHOAL_ADVERTISE_NODE: node6:7501
      SHOAL_LISTEN_CLIENT: 0.0.0.0:7406
      SHOAL_ADVERTISE_CLIENT: 127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_6:-7406}
    ports: ["127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_6:-7406}:7406"]
    volumes: ["key:/etc/shoal:ro", *settings-dir, "data6:/var/lib/shoal"]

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
      SHOAL_ADVERTISE_CLIENT: 127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_7:-7407}
    ports: ["127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_7:-7407}:7407"]
    volumes: ["key:/etc/shoal:ro", *settings-dir, "data7:/var/lib/shoal"]

  # A second region. Start it, and then add it with `shoal region add`, as compose-cluster.md shows.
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
      SHOAL_ADVERTISE_CLIENT: 127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_WEST1:-7411}
    ports: ["127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_WEST1:-7411}:7411"]
    volumes: ["key:/etc/shoal:ro", *settings-dir, "west1:/var/lib/shoal"]

  west2:
    <<: *node
    profiles: [regions]
    environment:
      <<: *west
      SHOAL_NAME: west2
      SHOAL_ZONE: b
      SHOAL_ADVERTISE_NODE: west2:7501
      SHOAL_LISTEN_CLIENT: 0.0.0.0:7412
      SHOAL_ADVERTISE_CLIENT: 127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_WEST2:-7412}
    ports: ["127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_WEST2:-7412}:7412"]
    volumes: ["key:/etc/shoal:ro", *settings-dir, "west2:/var/lib/shoal"]

  west3:
    <<: *node
    profiles: [regions]
    environment:
      <<: *west
      SHOAL_NAME: west3
      SHOAL_ZONE: c
      SHOAL_ADVERTISE_NODE: west3:7501
      SHOAL_LISTEN_CLIENT: 0.0.0.0:7413
      SHOAL_ADVERTISE_CLIENT: 127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_WEST3:-7413}
    ports: ["127.0.0.1:${SHOAL_PORT_PREFIX:-}${SHOAL_PORT_WEST3:-7413}:7413"]
    volumes: ["key:/etc/shoal:ro", *settings-dir, "west3:/var/lib/shoal"]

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
