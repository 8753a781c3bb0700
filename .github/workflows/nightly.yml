name: Nightly

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      steps: ${{ steps.list.outputs.steps }}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - id: list
        shell: bash
        run: |
          steps=$(.ci/nightly --list | jq --raw-input --null-input --compact-output '[inputs]')
          echo "steps=$steps" >>"$GITHUB_OUTPUT"

  # A hosted job ends after six hours, so each step has its own.
  run:
    name: ${{ matrix.step }}
    needs: list
    strategy:
      fail-fast: false
      matrix:
        step: ${{ fromJSON(needs.list.outputs.steps) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    container:
      # The steps install packages of Debian 12, and create loop devices, network namespaces and containers.
      image: rust:1.100-bookworm
      options: --privileged --init
      volumes: ["/dev:/dev"]
    steps:
      - uses: actions/checkout@v6
        with:
          # Some steps build released commits.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/set-up
      - run: .ci/nightly "$STEP"
        env:
          STEP: ${{ matrix.step }}
