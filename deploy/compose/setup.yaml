# SPDX-License-Identifier: Apache-2.0
#
# The services that build the image, make the secrets and check the settings.
x-build: &build
  context: ../..
  dockerfile: deploy/Dockerfile
  args:   # the Dockerfile explains them
    SOURCE_COMMIT: ${SOURCE_COMMIT:-}
    BUILD_PGO: ${BUILD_PGO:-yes}
    BUILD_TYPE: ${SHOAL_BUILD_TYPE:-}

# The check of the settings needs the nodes' variables, and the files that those name.
x-check: &check
  extends: {file: settings.yaml, service: settings}
  build: *build
  network_mode: none
  environment: &environment
    SHOAL_CERTIFICATE_NAMES: ${SHOAL_CERTIFICATE_NAMES:-}   # as for the service `tls` in secrets.yaml
    CERTIFICATE_COPIES: /var/lib/shoal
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
  # Makes the cluster key, and tokens for the health checks and the other services, unless they exist.
  # With SHOAL_TLS it also makes an authority and the nodes' certificate. Then it checks the user's
  # settings, as far as it can without the nodes' volumes. It does not mount those, because its stopped
  # container would keep users from removing one.
  #
  # Users' services may wait for it with `service_completed_successfully`, so it must exit.
  setup:
    <<: *check
    environment:
      <<: *environment
      # These may name files that a user mounts only into the nodes.
      SHOAL_CLIENT_AUTH_FILE: ""
      SHOAL_TLS_CLIENT_CA_FILE: ""
      SHOAL_TLS_KEY_FILE: ""
    volumes: ["key:/etc/shoal", "gateway:/var/lib/shoal"]

  # The whole check, before a change of settings: docker compose run --rm shoal-check
  check:
    <<: *check
    volumes:
      - key:/etc/shoal
      - gateway:/var/lib/shoal
      - data1:/nodes/node1
      - data2:/nodes/node2
      - data3:/nodes/node3
      - data4:/nodes/node4
      - data5:/nodes/node5
      - data6:/nodes/node6
