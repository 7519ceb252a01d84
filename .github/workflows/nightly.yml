# SPDX-License-Identifier: Apache-2.0
# Each night, `tests/run nightly` looks for new faults, and the suites run that need more programs.
#
# This schedule has a file of its own, because GitHub switches off a scheduled workflow as a whole when
# its repository has been quiet for 60 days. That must not stop the tests of pull requests.
name: nightly

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  suites:
    runs-on: ubuntu-latest
    timeout-minutes: 360
    container:  # tests.yml gives the reasons for these choices.
      image: debian:12
      options: --privileged --init --cgroupns=host
      volumes: [/tmp]
    strategy:
      fail-fast: false
      matrix:
        suite: [nightly, debian, downloads, kubernetes, manifests, arm64, redis, newest]
    env:
      SUITE: ${{ matrix.suite }}
      TESTS_ENGINE: install
      TESTS_MISSING: fail
      TESTS_SEEDS: 2000
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates curl git libatomic1
      - uses: actions/setup-node@v7  # Debian's Node.js is too old. This one needs libatomic1.
        with:
          node-version: 26
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0  # The suite `old-releases` builds two of them from the history.
      # The checkout belongs to the runner's user, and this job runs as root. A clone asks for `.git` itself.
      - run: for path in "$PWD" "$PWD/.git"; do git config --global --add safe.directory "$path"; done
      # Debian 12 has no Valkey, no SDK of OpenTelemetry and no Kubernetes control plane. The newest control
      # plane is taken, because each release of Kubernetes is supported for only about a year.
      - if: contains(fromJSON('["nightly", "kubernetes", "manifests", "redis", "newest"]'), matrix.suite)
        uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - if: contains(fromJSON('["kubernetes", "manifests"]'), matrix.suite)
        run: |
          micromamba create -y -p "$PWD/build/kubernetes" -c conda-forge \
              etcd kubernetes-server kubernetes-client
          echo "$PWD/build/kubernetes/bin" >>"$GITHUB_PATH"
      - run: tests/run "$SUITE"
