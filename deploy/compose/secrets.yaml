# SPDX-License-Identifier: Apache-2.0
#
# The commands that change the certificate, the tokens and the cluster key. All lie in the volume `key`.
services:
  # Renews the nodes' certificate, and prints their authority: docker compose run -T --rm tls >ca.pem
  tls:
    extends: {file: container.yaml, service: container}
    network_mode: none
    volumes: ["key:/etc/shoal", "gateway:/var/lib/shoal"]
    environment:
      SHOAL_TLS: ${SHOAL_TLS:-off}
      SHOAL_CERTIFICATE_NAMES: ${SHOAL_CERTIFICATE_NAMES:-}   # more names, as DNS:db.example.com,IP:10.0.0.5
      CERTIFICATE_COPIES: /var/lib/shoal   # for the gateway, which must not see the key and the tokens
    command: [shoal-secrets, /etc/shoal, tls]

  # Tokens for applications: docker compose run -T --rm tokens add app --allow write >app.token
  tokens:
    extends: {file: container.yaml, service: container}
    network_mode: none
    volumes: ["key:/etc/shoal"]
    entrypoint: [shoal-secrets, /etc/shoal]

  # Runs `shoal key`: docker compose run --rm keys add /etc/shoal/cluster.key
  keys:
    extends: {file: container.yaml, service: tool}
    environment:
      SHOAL_TOKEN_FILE: /etc/shoal/compose-keys.token
    volumes: ["key:/etc/shoal"]
    entrypoint: [shoal, key]
