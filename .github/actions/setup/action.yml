name: Set up
description: Prepares a Rust container for `cargo xtask`, which installs everything else.
runs:
  using: composite
  steps:
    - shell: bash
      run: |
        git config --global --add safe.directory "$GITHUB_WORKSPACE"
        rustup component add clippy rustfmt
        apt-get update
        apt-get install --yes --no-install-recommends python3-pip python3-venv
    # The console's files are compressed by Node.js, so its version is part of a reproducible build.
    - uses: actions/setup-node@v5
      with:
        node-version: 26
        package-manager-cache: false
    # It also has the record of what `cargo xtask reproduce --changed` may skip.
    - uses: actions/cache@v4
      with:
        path: |
          ~/.cache/ballast
          /usr/local/cargo/registry/cache
          /usr/local/cargo/bin/cargo-deny
          /usr/local/cargo/bin/cargo-nextest
        key: tools-${{ github.job }}-${{ runner.arch }}-${{ hashFiles('Cargo.lock', 'xtask/src/**', 'api/server/console/SOURCE', 'node/xdp/loader/program/SOURCE') }}
        restore-keys: tools-${{ github.job }}-${{ runner.arch }}-
