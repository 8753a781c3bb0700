name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.head_ref || github.sha }}
  cancel-in-progress: true

jobs:
  run:
    name: ${{ matrix.stages }}
    strategy:
      fail-fast: false
      matrix:
        # The last three stages share one build.
        stages: [sources, rust, quick long program]
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      # The tests install packages of Debian 12, and mount file systems on loop devices.
      image: rust:1.100-bookworm
      options: --privileged --init
      volumes: ["/dev:/dev"]
    steps:
      - uses: actions/checkout@v6
        with:
          # The linters and .ci/breaks read released commits.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/set-up
      - run: .ci/run ${{ matrix.stages }}
