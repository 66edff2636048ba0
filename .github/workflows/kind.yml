# The main use case on kind, with the official RabbitMQ images instead of the test cluster's rebuilt ones.
# This workflow hasn't run yet. Once it passes, update the status section in README.md.
name: Kind
on:
  schedule:
    - cron: 0 2 * * 2
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash # for pipefail

jobs:
  upstream-images:
    # The runner comes with Docker, kind, kubectl, jq and Rust.
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    env:
      KUBECONFIG: /tmp/kind.kubeconfig
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: azure/setup-helm@v4
        id: helm3
        with:
          version: v3.19.0
      - uses: azure/setup-helm@v4
        id: helm4
        with:
          version: v4.2.0
      - run: cargo install --locked --path .

      - name: Create the cluster
        run: |
          kind create cluster --config - <<CONFIG
          kind: Cluster
          apiVersion: kind.x-k8s.io/v1alpha4
          nodes: [{role: control-plane}, {role: worker}, {role: worker}, {role: worker}]
          CONFIG
          kubectl wait nodes --all --for condition=Ready --timeout 5m

      # The tests pin their images, so only this step runs the default one.
      - name: Run the quick start
        working-directory: ${{ runner.temp }}
        run: |
          mqctl init prodmq --yes
          mqctl install prodmq --yes
          mqctl status prodmq
          mqctl delete prodmq --purge --confirm prodmq

      # These tests need neither access to the nodes nor a route to the pods.
      - name: Run the end-to-end tests
        env:
          MQCTL_E2E_USE_CURRENT: "1"
          MQCTL_E2E_HELM3: ${{ steps.helm3.outputs.helm-path }}
          MQCTL_E2E_HELM4: ${{ steps.helm4.outputs.helm-path }}
        run: |
          run_test() {
            MQCTL_TEST_BINARY=$(command -v mqctl) cargo test --locked --test e2e -- --include-ignored --exact "$1" | tee "$RUNNER_TEMP/log"
            # Cargo also succeeds if no test has that name.
            grep -q ' 1 passed' "$RUNNER_TEMP/log"
          }
          run_test 'lifecycle::install, delete, and install on another computer'
          run_test 'lifecycle::first use: install, connect, change'
          run_test 'documentation::tour'

      - name: Show the cluster
        if: failure()
        run: kubectl get nodes,pods,persistentvolumeclaims,events --all-namespaces
