# A GitLab CI pipeline that shows the plan on every merge request and applies the profile on the default branch.
# Copy it to .gitlab-ci.yml. See mqctl's docs/ci.md for the two environments and their variables.
# The runner needs cluster access, plus mqctl, helm, kubectl, curl and jq.
variables:
  UPGRADE_FLAGS: ''   # for `plan` and `install`; --enable-feature-flags allows every step of a RabbitMQ version upgrade
  MQCTL_ALLOW_COMMANDS: 'false'   # otherwise a `command:` in the profile could run any program

plan:
  stage: test
  rules:   # skip forks, whose profiles could read the cluster's secrets
    - if: $CI_PIPELINE_SOURCE == "merge_request_event" && $CI_MERGE_REQUEST_SOURCE_PROJECT_ID == $CI_PROJECT_ID
  environment: {name: prodmq-plan, action: prepare}
  interruptible: true
  script:
    - |
      code=0
      # A profile can read any environment variable as a secret, so hide the token from mqctl.
      env -u COMMENT_TOKEN mqctl plan prodmq --detailed-exitcode $UPGRADE_FLAGS > plan.txt 2>&1 || code=$?
      cat plan.txt
      case $code in
        0) result='no changes' ;;
        2) result='the merge changes the cluster' code=0 ;;
        *) result="the plan failed with exit code $code" ;;
      esac
      # Output can't break out of an indented code block or trigger quick actions from inside one.
      {
        printf '### mqctl plan prodmq: %s\n\nCommit %s\n\n' "$result" "$CI_COMMIT_SHA"
        awk '(size += length + 5) > 60000 { print "\nSee the job log for the rest."; exit }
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

deploy:
  stage: deploy
  rules:
    - if: $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
  environment: prodmq
  resource_group: prodmq   # one run at a time; a newer commit waits
  interruptible: false
  script:
    - mqctl install prodmq --yes --timeout 15m $UPGRADE_FLAGS
    - mqctl status prodmq
