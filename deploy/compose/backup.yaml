# SPDX-License-Identifier: Apache-2.0
#
# Backups in the volume `backups`. ../manual/operate/backup.md explains the variables.
services:
  # Takes a backup every ten minutes. To run it, add backup to COMPOSE_PROFILES in .env.
  backup:
    extends: {file: container.yaml, service: tool}
    restart: unless-stopped
    environment:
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
        # `up` starts this service together with the nodes. If they stay away, the backup says why.
        shoal-wait-ready 2>/dev/null
        while :; do
          shoal backup "$$BACKUP_DIR" $$BACKUP_BUCKETS --repeat-seconds=600 $$BACKUP_FLAGS \
            --keep="$$BACKUP_KEEP" --copy="$$BACKUP_COPY" --verify-every="$$BACKUP_VERIFY_EVERY"
          sleep "$$BACKUP_SECONDS"
        done

  # Runs `shoal restore` with your flags, if any: docker compose run --rm restore --bucket carts --at 2h
  restore:
    extends: {file: container.yaml, service: tool}
    scale: 0   # Otherwise `--profile '*' up` would restore, and so bring back deleted keys.
    environment:
      SHOAL_TOKEN_FILE: /etc/shoal/compose-restore.token
    volumes: ["key:/etc/shoal:ro", "backups:/var/lib/shoal:ro"]
    tmpfs: [/tmp]
    entrypoint: [shoal, restore, *backup-dir]
