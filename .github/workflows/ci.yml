# All that CI does is in .ci/run. This file only gives it a Debian 12 and a compiler cache.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    container:
      image: debian:12
      # Tests kill servers and wait until they are gone, so process 1 has to reap orphans.
      options: --init
    env:
      CCACHE_DIR: /var/cache/ccache
    steps:
      - name: Install what the checkout and the cache need
        run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git zstd

      - uses: actions/checkout@v4
        with:
          persist-credentials: false
          fetch-depth: 0 # the rolling upgrade builds the last release

      - uses: actions/cache@v4
        with:
          path: ${{ env.CCACHE_DIR }}
          key: ccache-${{ github.sha }}
          restore-keys: ccache-

      - name: Build and test
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          bash .ci/run

      - name: Keep the logs
        if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs
          path: build/logs
