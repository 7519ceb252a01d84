# SPDX-License-Identifier: Apache-2.0
# Each change gets what `.ci/run` runs. Each night, the simulator tries seeds that it has never had, and
# the suites run that take too long for every change.
name: tests

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

# The jobs run as root in Debian 12, whose versions of the linters are the pinned ones. The container
# is privileged because the tests mount file systems, make network namespaces and start a Docker engine.
jobs:
  ci:
    if: github.event_name != 'schedule'
    runs-on: ubuntu-latest
    timeout-minutes: 60
    container: &debian
      image: debian:12
      options: --privileged --init
      volumes: [/tmp]  # Docker cannot keep its layers on the overlay file system of a container.
    steps:
      - &git
        run: apt-get update && apt-get install -y --no-install-recommends ca-certificates curl git
      - &checkout
        uses: actions/checkout@v4
        with:
          fetch-depth: 0  # The suite `upgrade` builds the last releases from the history.
      - run: .ci/run

  seeds:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    timeout-minutes: 120
    container: debian:12
    strategy:
      fail-fast: false
      matrix:
        flags: ['', --absences, --absences --all-features --copies 3, --groups --followers --scans]
    steps:
      - *git
      - *checkout
      - run: |
          deploy/install-packages unit
          deploy/configure build/seeds -Doptimization=2
          ninja -C build/seeds tests/sim/sim_cluster
      # The first seed follows from the date, so no two nights share one. A failure prints its replay.
      - run: >
          build/seeds/tests/sim/sim_cluster --seed "$(date -u +%y%m%d)0000" --seeds 2000
          --seconds 6 --bursts --keep-going ${{ matrix.flags }}

  suites:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    timeout-minutes: 240
    container: *debian
    strategy:
      fail-fast: false
      matrix:
        suite: [debian, kubernetes, manifests, arm64, redis, all-mutants]
    env:
      SUITE: ${{ matrix.suite }}
      TESTS_ENGINE: install
    steps:
      - *git
      - *checkout
      # Debian 12 has neither Valkey nor a Kubernetes control plane.
      - if: contains(fromJSON('["kubernetes", "manifests", "redis"]'), matrix.suite)
        uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - if: contains(fromJSON('["kubernetes", "manifests"]'), matrix.suite)
        run: |
          micromamba create -y -p "$PWD/build/kubernetes" -c conda-forge \
              etcd kubernetes-server=1.34 kubernetes-client=1.34
          echo "$PWD/build/kubernetes/bin" >>"$GITHUB_PATH"
      - if: matrix.suite != 'all-mutants'
        run: tests/run "$SUITE"
      - if: matrix.suite == 'all-mutants'
        run: deploy/install-packages test && tests/mutants.py build/mutants
