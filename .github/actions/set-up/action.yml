name: Set up
description: Adds what .ci/run and .ci/nightly do not install themselves to a Debian container with Rust.

runs:
  using: composite
  steps:
    # The checkout belongs to the runner's user, and the container runs as root.
    - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      shell: bash
    - run: rustup component add clippy rustfmt
      shell: bash
    - uses: actions/setup-node@v6
      with:
        node-version: 26
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
