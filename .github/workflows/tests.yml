# SPDX-License-Identifier: Apache-2.0
# Each change gets the suites that `.ci/run` runs, divided among jobs that run side by side.
name: tests

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

jobs:
  suites:
    runs-on: ubuntu-latest
    timeout-minutes: 45
    # The jobs run as root in Debian 12, whose versions of the linters are the pinned ones. The container
    # is privileged because the tests mount file systems, make network namespaces and start a Docker engine.
    # That engine needs the host's control groups: with cgroup v2, a group that has processes, such as the
    # container's own, cannot pass its controllers on.
    container:
      image: ${{ matrix.suites == 'gcc' && 'gcc:16' || 'debian:12' }}  # Debian 12 lacks GCC 16.
      options: --privileged --init --cgroupns=host
      volumes: [/tmp]  # Docker cannot keep its layers on the overlay file system of a container.
    strategy:
      fail-fast: false
      matrix:
        suites:
          - tidy lint mutants
          - unit sim corpus
          - cluster
          - timed upgrade
          - gcc
          - slow slow-cluster surroundings
          - compose
    env:
      SUITES: ${{ matrix.suites }}
      TESTS_ENGINE: install
      TESTS_MISSING: fail
      # The static analyser sees all commits since this one. A first or forced push has no usable base.
      TESTS_BASE: >-
        ${{ github.event.pull_request.base.sha
        || (!github.event.created && !github.event.forced && github.event.before) || '' }}
      CCACHE_MAXSIZE: 500M
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates curl git libatomic1 zstd
      - uses: actions/setup-node@v7  # Debian's Node.js is too old. This one needs libatomic1.
        with:
          node-version: 26
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0  # The suite `upgrade` builds the last release from the history.
      # The checkout belongs to the runner's user, and this job runs as root. A clone asks for `.git` itself.
      - run: for path in "$PWD" "$PWD/.git"; do git config --global --add safe.directory "$path"; done
      # A saved cache never changes, so each commit saves its own, and begins with the newest one.
      - uses: actions/cache@v6
        with:
          path: |
            ~/.cache/ccache
            ~/.cache/shoal-lint
            ~/.cache/shoal-tests
          key: ${{ matrix.suites }} at ${{ github.sha }}
          restore-keys: ${{ matrix.suites }} at
      - run: echo "$SUITES" | xargs tests/run
