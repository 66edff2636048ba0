# A GitHub Actions workflow that shows the plan on every pull request and applies the profile on main.
# Copy it to .github/workflows/. See mqctl's docs/ci.md for the two environments and their secrets.
name: prodmq
on:
  pull_request:   # never use pull_request_target: it would expose the cluster's secrets to a fork's profile
    paths: ['profiles/**']
  push:
    branches: [main]
    paths: ['profiles/**']
  workflow_dispatch: {}

permissions:
  contents: read

env:
  UPGRADE_FLAGS: ''   # for `plan` and `install`; --enable-feature-flags allows every step of a RabbitMQ version upgrade
  MQCTL_ALLOW_COMMANDS: 'false'   # otherwise a `command:` in the profile could run any program

jobs:
  plan:
    if: github.event_name == 'pull_request' && github.event.pull_request.head.repo.full_name == github.repository
    runs-on: [self-hosted]   # needs cluster access, plus mqctl, helm, kubectl, curl and jq
    environment: prodmq-plan
    concurrency:
      group: prodmq-plan-${{ github.event.pull_request.number }}
      cancel-in-progress: true
    permissions:
      contents: read
      pull-requests: write
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with:
          persist-credentials: false
      - name: Plan
        id: plan
        env:
          COMMIT: ${{ github.event.pull_request.head.sha }}
          KUBECONFIG_TEXT: ${{ secrets.KUBECONFIG_TEXT }}
          RABBITMQ_PASSWORD: ${{ secrets.RABBITMQ_PASSWORD }}
          RABBITMQ_COOKIE: ${{ secrets.RABBITMQ_COOKIE }}
        run: |
          export KUBECONFIG="$RUNNER_TEMP/kubeconfig"
          (umask 077 && printf '%s' "$KUBECONFIG_TEXT" > "$KUBECONFIG")
          code=0
          # shellcheck disable=SC2086
          mqctl plan prodmq --detailed-exitcode $UPGRADE_FLAGS > "$RUNNER_TEMP/plan.txt" 2>&1 || code=$?
          cat "$RUNNER_TEMP/plan.txt"
          case $code in
            0) result='no changes' ;;
            2) result='the merge changes the cluster' code=0 ;;
            *) result="the plan failed with exit code $code" ;;
          esac
          # Output can't break out of an indented code block. Comments are limited to 65536 characters.
          {
            printf '### mqctl plan prodmq: %s\n\nCommit %s\n\n' "$result" "$COMMIT"
            awk '(size += length + 5) > 60000 { print "\nSee the job log for the rest."; exit }
              { gsub(/\r/, ""); print "    " $0 }' "$RUNNER_TEMP/plan.txt"
          } > "$RUNNER_TEMP/plan.md"
          cat "$RUNNER_TEMP/plan.md" >> "$GITHUB_STEP_SUMMARY"
          echo 'is_written=true' >> "$GITHUB_OUTPUT"
          exit "$code"
      - name: Write or update the comment
        if: ${{ !cancelled() && steps.plan.outputs.is_written }}
        env:
          TOKEN: ${{ github.token }}
          NUMBER: ${{ github.event.pull_request.number }}
        run: |
          api() { printf 'Authorization: Bearer %s' "$TOKEN" | curl --silent --show-error --fail --header @- "$@"; }
          issues=$GITHUB_API_URL/repos/$GITHUB_REPOSITORY/issues page=1 id='' comments=''
          while [ -z "$id" ] && [ "$comments" != '[]' ]; do
            comments=$(api "$issues/$NUMBER/comments?per_page=100&page=$page")
            comments=$(printf '%s' "$comments" | jq --compact-output .) page=$((page + 1))
            id=$(printf '%s' "$comments" |
              jq 'first(.[] | select(.user.login == "github-actions[bot]" and (.body | startswith("### mqctl plan prodmq:")))).id')
          done
          if [ -n "$id" ]; then method=PATCH url=$issues/comments/$id; else method=POST url=$issues/$NUMBER/comments; fi
          jq --raw-input --slurp '{body: .}' "$RUNNER_TEMP/plan.md" > "$RUNNER_TEMP/comment.json"
          api --request "$method" --header 'Content-Type: application/json' --data-binary "@$RUNNER_TEMP/comment.json" "$url" > /dev/null

  deploy:
    if: github.event_name != 'pull_request' && github.ref == 'refs/heads/main'
    runs-on: [self-hosted]
    environment: prodmq
    concurrency:   # one run at a time; a newer commit waits
      group: prodmq-deploy
      cancel-in-progress: false
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with:
          persist-credentials: false
      - name: Install or upgrade
        env:
          KUBECONFIG_TEXT: ${{ secrets.KUBECONFIG_TEXT }}
          RABBITMQ_PASSWORD: ${{ secrets.RABBITMQ_PASSWORD }}
          RABBITMQ_COOKIE: ${{ secrets.RABBITMQ_COOKIE }}
        run: |
          export KUBECONFIG="$RUNNER_TEMP/kubeconfig"
          (umask 077 && printf '%s' "$KUBECONFIG_TEXT" > "$KUBECONFIG")
          # shellcheck disable=SC2086
          mqctl install prodmq --yes --timeout 15m $UPGRADE_FLAGS
          mqctl status prodmq
