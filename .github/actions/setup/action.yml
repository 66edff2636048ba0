name: Set up
description: Installs what the project's scripts need in the `rust` container. They fetch everything else themselves.
runs:
  using: composite
  steps:
    - shell: bash
      run: |
        apt-get update --quiet
        apt-get install --quiet --yes --no-install-recommends iproute2 jq python3-pip time
        rustup component add clippy rustfmt
        git config --global --add safe.directory "$GITHUB_WORKSPACE"
    - uses: mamba-org/setup-micromamba@v2
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
