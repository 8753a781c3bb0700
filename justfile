# `just verify` checks and never writes; `just fix` writes.

# Format, clippy and tests. Installs no Debian packages.
verify:
    cargo fmt --all --check
    cargo clippy --locked --workspace --all-targets -- --deny warnings
    cargo test --locked --workspace

# Brings the format and the generated parts of the documents up to date.
fix:
    cargo fmt --all
    SYNOD_FIX=1 cargo test -p synod-checks -p synod-e2e -- documents:: libraries:: limits::

# Builds the manual in target/book, and checks its links.
book:
    bash .ci/book
