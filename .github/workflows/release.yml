# SPDX-License-Identifier: Apache-2.0
# For a tag such as v0.8.0, deploy/release builds the downloads, and they are attached to a draft of a
# release. Users see nothing until a maintainer publishes that draft.
name: release

on:
  push:
    tags: ['v[0-9]*']

permissions: {}

jobs:
  build:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    permissions:
      contents: read
    # The Debian packages fit the system that builds them. The container is privileged because it starts
    # a Docker engine of its own: Debian's client is too old for the runner's engine.
    container:
      image: debian:12
      options: --privileged --init --cgroupns=host  # tests.yml gives the reason.
      volumes: [/tmp]  # Docker cannot keep its layers on the overlay file system of a container.
    env:
      DEBFULLNAME: ${{ github.repository_owner }}
      DEBEMAIL: ${{ github.repository_owner }}@users.noreply.github.com
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates docker.io git libatomic1
      - uses: actions/setup-node@v7  # Debian's Node.js is too old. This one needs libatomic1.
        with:
          node-version: 26
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      # The checkout belongs to the runner's user, and this job runs as root.
      - run: git config --global --add safe.directory "$PWD"
      # DOCKER_HOST must not be in `env`: the runner's own Docker client, which starts each step, would use it.
      - run: |
          export DOCKER_HOST=unix:///tmp/docker.sock
          dockerd --host "$DOCKER_HOST" --data-root /tmp/docker >/tmp/dockerd.log 2>&1 &
          timeout 60 sh -c 'until docker version >/dev/null 2>&1; do sleep 1; done' || cat /tmp/dockerd.log
          deploy/release --tag "$GITHUB_REF_NAME" build/downloads
      - run: |
          deploy/build-helpers/release-notes "${GITHUB_REF_NAME#v}" \
              "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/deploy" >build/notes.md
          printf '\n%s\n' 'deploy/manual/reference/downloads.md says which file you need, and how to check it.' \
              >>build/notes.md
      - uses: actions/upload-artifact@v7
        with:
          name: notes
          path: build/notes.md
          if-no-files-found: error
      - uses: actions/upload-artifact@v7
        with:
          name: downloads
          path: build/downloads
          if-no-files-found: error

  # Only this job may write to the repository, and it runs none of the project's code.
  draft:
    needs: build
    runs-on: ubuntu-latest
    timeout-minutes: 10
    permissions:
      contents: write
    env:
      GH_TOKEN: ${{ github.token }}
      GH_REPO: ${{ github.repository }}
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: downloads
      - uses: actions/download-artifact@v8
        with:
          name: notes
          path: ${{ runner.temp }}
      - run: sha256sum --check --strict SHA256SUMS
      - run: |
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --title "Shoal ${GITHUB_REF_NAME#v}" \
              --notes-file "$RUNNER_TEMP/notes.md" ./*
