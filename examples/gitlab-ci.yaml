# A pipeline for GitLab CI; copy it to .gitlab-ci.yml. It shows the plan on each merge request, and applies the profile
# on the default branch. docs/ci.md of mqctl describes the two environments and their variables.
# The runner reaches the cluster, and has mqctl, helm, kubectl, curl and jq.
variables:
  UPGRADE_FLAGS: ''   # for `plan` and `upgrade`: --enable-feature-flags allows all steps to a new version of RabbitMQ
  MQCTL_ALLOW_COMMANDS: 'false'   # a `command:` in the profile would run any program

plan:
  stage: test
  rules:   # not for forks: their profile would get the cluster's secrets
    - if: $CI_PIPELINE_SOURCE == "merge_request_event" && $CI_MERGE_REQUEST_SOURCE_PROJECT_ID == $CI_PROJECT_ID
  environment: {name: prodmq-plan, action: prepare}
  interruptible: true
  script:
    - |
      code=0
      # The profile can name any variable as a secret, so mqctl does not get the token.
      env -u COMMENT_TOKEN mqctl plan prodmq --detailed-exitcode $UPGRADE_FLAGS > plan.txt 2>&1 || code=$?
      cat plan.txt
      case $code in
        0) result='no changes' ;;
        2) result='the merge changes the cluster' code=0 ;;
        *) result="the plan failed with exit code $code" ;;
      esac
      # No text can end an indented code block, or be a quick action in it.
      {
        printf '### mqctl plan prodmq: %s\n\nCommit %s\n\n' "$result" "$CI_COMMIT_SHA"
        awk '(size += length + 5) > 60000 { print "\nThe log of the job has the rest."; exit }
          { gsub(/\r/, ""); print "    " $0 }' plan.txt
      } > plan.md
    - |
      if [ -n "${COMMENT_TOKEN:-}" ]; then
        api() { printf 'Authorization: Bearer %s' "$COMMENT_TOKEN" | curl --silent --show-error --fail --header @- "$@"; }
        url=$CI_API_V4_URL/projects/$CI_PROJECT_ID/merge_requests/$CI_MERGE_REQUEST_IID/notes page=1 id='' notes=''
        user=$(api "$CI_API_V4_URL/user")
        while [ -z "$id" ] && [ "$notes" != '[]' ]; do
          notes=$(api "$url?per_page=100&page=$page")
          notes=$(printf '%s' "$notes" | jq --compact-output .) page=$((page + 1))
          id=$(printf '%s' "$notes" | jq --argjson user "$user" \
            'first(.[] | select(.author.id == $user.id and (.body | startswith("### mqctl plan prodmq:")))).id')
        done
        if [ -n "$id" ]; then method=PUT url=$url/$id; else method=POST; fi
        jq --raw-input --slurp '{body: .}' plan.md > comment.json
        api --request "$method" --header 'Content-Type: application/json' --data-binary @comment.json "$url" > /dev/null
      fi
    - exit "$code"
  artifacts:
    when: always
    expose_as: plan
    paths: [plan.md]

upgrade:
  stage: deploy
  rules:
    - if: $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
  environment: prodmq
  resource_group: prodmq   # one run at a time; a newer commit waits
  interruptible: false
  script:
    # There is no plan while brokers restart after a killed job. `upgrade` waits for them.
    - plan=$(mqctl plan prodmq --output json $UPGRADE_FLAGS) || plan='{"verb":"upgrade"}'
    - verb=$(printf '%s' "$plan" | jq --raw-output .verb)   # `install` for the first time, then `upgrade`
    - if [ "$verb" != upgrade ]; then UPGRADE_FLAGS=''; fi
    - mqctl "$verb" prodmq --yes --timeout 15m $UPGRADE_FLAGS
    - mqctl status prodmq
