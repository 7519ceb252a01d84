# SPDX-License-Identifier: Apache-2.0
#
# What all of Shoal's containers share. The files of this folder are parts of ../compose.yaml, which
# names them with `extends`. If you change any of them, mind these rules:
#
# - docker-compose 1.29 refuses keys that it does not know, and `depends_on` in an extended service.
# - A relative path begins in the folder of its file. So SHOAL_SETTINGS_DIR is mounted in ../compose.yaml.
# - No file sets a project name, because a new name would hide the volumes of existing clusters.
services:
  container: &container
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

  # A container that runs the tool.
  tool:
    <<: *container
    environment:
      SHOAL_NODES: node1:7401,node2:7401,node3:7401,node4:7401,node5:7401,node6:7401
      SHOAL_TLS: ${SHOAL_TLS:-off}
      SHOAL_CA_FILE: /etc/shoal/ca.pem
