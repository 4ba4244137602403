# Tests each change, and builds the files of a release. They are kept with the run; nothing is published.
name: CI

on:
  push:
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 120
    container:
      image: debian:12
      # The tests mount file systems and create namespaces.
      options: --privileged --init
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates bzip2 git
      - uses: actions/checkout@v7
        with:
          # Some tests build released versions.
          fetch-depth: 0
          persist-credentials: false
      - run: git config --global --add safe.directory "$PWD"
      - uses: mamba-org/setup-micromamba@v2
      - run: tools/install-compiler
      # /tmp is on overlayfs here, which the tests of storage do not expect.
      - run: mkdir -m 1777 "$RUNNER_TEMP/tmp" && mount --bind "$RUNNER_TEMP/tmp" /tmp
      - run: .ci/run

  release:
    if: startsWith(github.ref, 'refs/tags/') || github.event_name == 'workflow_dispatch'
    needs: test
    runs-on: ubuntu-latest
    timeout-minutes: 60
    container:
      image: debian:12
      options: --privileged --init
    steps:
      # The mirror has the sources of only the newest version of a library.
      - run: apt-get update && apt-get upgrade -y && apt-get install -y --no-install-recommends ca-certificates bzip2 git ccache
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$PWD"
      - uses: mamba-org/setup-micromamba@v2
      - run: tools/install-compiler
      - run: tools/release
      - run: tests/packaging/release.sh build-release
      - uses: actions/upload-artifact@v7
        with:
          name: release
          path: build-release/
          if-no-files-found: error
