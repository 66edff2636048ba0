# shellcheck shell=sh
# A start gate for charts that have none. It holds the pod back while the RELEASE-hold ConfigMap lists it.
trap 'exit 143' TERM INT

# Only shell builtins decide, because a missing program would open the gate.
is_held() {
  [ -e /mqctl/hold/pods ] || return 1
  while read -r pod; do
    if [ "$pod" = "$MQCTL_POD_NAME" ]; then return 0; fi
  done </mqctl/hold/pods
  return 1
}

while is_held; do sleep 1; done
