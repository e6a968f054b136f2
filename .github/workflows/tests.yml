# Runs ./tests/run in Debian 12, which has the versions of clang-format and clang-tidy that it needs.
# .ci/run also runs the sanitizers and the system tests, and needs a machine on which it may mount.
name: tests

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  tests:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container:
      image: debian:12
      options: --init  # Tests wait for killed processes to disappear, so process 1 must reap them.
    steps:
      - name: Install git  # Without it, the checkout has no history.
        run: apt-get update && apt-get install -y --no-install-recommends git ca-certificates
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0  # Tests build the last release's libraries from the history.
          persist-credentials: false
      - name: Build, check and test
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          ./tests/run --long
