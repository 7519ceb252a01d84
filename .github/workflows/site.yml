# SPDX-License-Identifier: Apache-2.0
# Publishes the manual on GitHub Pages, when a maintainer starts this workflow. In the repository's
# settings, the source of Pages must be "GitHub Actions". To publish from a tag, also allow the tags `v*`
# in the environment `github-pages`.
name: site

on:
  workflow_dispatch:

permissions: {}
concurrency: site

jobs:
  build:
    runs-on: ubuntu-latest
    timeout-minutes: 20
    permissions:
      contents: read
    container: debian:12
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git libatomic1
      - uses: actions/setup-node@v7  # Debian's Node.js is too old. This one needs libatomic1.
        with:
          node-version: 26
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: deploy/site --build
      - uses: actions/upload-pages-artifact@v5
        with:
          path: build/site/html

  # Only this job may publish, and it runs none of the project's code.
  publish:
    needs: build
    runs-on: ubuntu-latest
    timeout-minutes: 10
    permissions:
      id-token: write
      pages: write
    environment:
      name: github-pages
      url: ${{ steps.pages.outputs.page_url }}
    steps:
      - id: pages
        uses: actions/deploy-pages@v5
