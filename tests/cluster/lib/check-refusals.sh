# shellcheck shell=bash disable=SC2154  # `here` is set by the script that sources this file
# Checks that on an unsupported machine the scripts print a clear error with a hint, and change nothing.

check_refusals() {
  local up=("$here/up" --name mqcheck) prepare=(env "MQCTL_E2E_CACHE=$WORK/empty" "$here/prepare")
  expect "requires root" refuses "the test cluster needs root" with_program id 'echo 1000' "${up[@]}"
  expect "requires Linux" refuses "the test cluster needs Linux, but this is Darwin" with_program uname 'echo Darwin' "${up[@]}"
  expect "requires enough disk space" refuses "not enough disk space for " on_small_disk "$here/prepare"
  expect "suggests the package for a missing tool" refuses "apt-get install iproute2" without_program ip "${up[@]}"
  expect "requires Go to build from source" refuses "Go is not installed" without_program go env MQCTL_E2E_FROM_SOURCE=1 "${prepare[@]}"
  expect "suggests the package for a missing C compiler" refuses "apt-get install gcc" without_program gcc "${prepare[@]}"
  expect "rejects a directory that the cluster would hide" refuses "would be hidden" env MQCTL_E2E_STATE=/run/mqcheck "${up[@]}"
  expect "exits with 2 on an unknown option" exits_with 2 "$here/up" --noodles 3
  expect "MQCTL_E2E_USE_CURRENT=1: up and down leave the current cluster alone" current_is_left_alone
}

exits_with() { # CODE COMMAND...
  local code=0
  "${@:2}" || code=$?
  [ "$code" = "$1" ]
}

refuses() { # MESSAGE COMMAND... : the command must fail, print the message and a hint, and create nothing
  local said code=0
  said=$("${@:2}" 2>&1) || code=$?
  echo "exit $code: $said"
  [ "$code" = 1 ] && [[ $said == *"error: "*"$1"* || $said == *"error: "*"hint: $1"* ]] && [[ $said == *"hint: "* ]] &&
    [ ! -e "$STATES/mqcheck" ] && [ ! -e "$WORK/empty" ]
}

with_program() { # NAME SCRIPT COMMAND... : runs the command with a fake NAME first on PATH
  mkdir -p "$WORK/with-$1"
  printf '#!/bin/sh\n%s\n' "$2" >"$WORK/with-$1/$1"
  chmod +x "$WORK/with-$1/$1"
  PATH=$WORK/with-$1:$PATH "${@:3}"
}

without_program() { # NAME COMMAND... : runs the command with NAME hidden from PATH
  local folder all=$WORK/without-$1
  mkdir -p "$all"
  while read -rd : folder; do
    [ ! -d "$folder" ] || find "$folder" -maxdepth 1 -mindepth 1 -not -type d -not -name "$1" -exec ln -sf -t "$all" {} +
  done <<<"$PATH:"
  PATH=$all "${@:2}"
}

on_small_disk() { # COMMAND... : runs the command with the cache on a 1 MB disk
  mkdir -p "$WORK/small"
  # shellcheck disable=SC2016  # for the inner shell
  MQCTL_E2E_CACHE=$WORK/small/cache unshare --mount --propagation private \
    bash -c 'mount -t tmpfs -o size=1m tmpfs "$0" && exec "$@"' "$WORK/small" "$@"
}

current_is_left_alone() {
  local MQCTL_E2E_USE_CURRENT=1 KUBECONFIG=$WORK/some.kubeconfig exported
  export MQCTL_E2E_USE_CURRENT KUBECONFIG
  "$here/up" --name mqcheck && "$here/down" --name mqcheck && exported=$("$here/env" --name mqcheck) || return 1
  [[ $exported == *"export KUBECONFIG=$KUBECONFIG"* ]] && [ ! -e "$STATES/mqcheck" ]
}
