# shellcheck shell=bash disable=SC2154  # `here` is set by the script that sources this file
# Checks that starting, stopping and killing clusters leaves nothing behind.

KILL_MOMENTS=8 # kills in a full check, spread over the duration of `up`

check_clusters_quickly() {
  local before
  before=$(host_snapshot mqcheck)
  expect "up starts 3 nodes in time; the limit in seconds is $(up_limit)" up_in_time mqcheck
  expect "a second up does nothing" is_up_already
  expect "a pod starts from each image by its official name" pods_start mqcheck
  expect "down leaves nothing behind" down_leaves_nothing mqcheck "$before"
  expect "down cleans up after up is killed" killed_up_leaves_nothing $((RANDOM % 6000)) "$before"
}

check_clusters() {
  local before moment
  check_clusters_quickly
  before=$(host_snapshot mqcheck)
  for moment in $(seq "$KILL_MOMENTS"); do
    moment=$((moment * 1600 - 1500 + RANDOM % 1500))
    expect "down cleans up after up is killed at $moment ms" killed_up_leaves_nothing "$moment" "$before"
  done
  expect "down succeeds when nothing is running" "$here/down" --name mqcheck
  expect "concurrent ups for the same name take turns" two_ups_wait
  expect "starting and removing a second cluster leaves the first alone" side_by_side
  expect "removing both clusters leaves nothing behind" down_leaves_nothing mqcheck "$before"
}

up_limit() { # in seconds: 20 on an idle machine, 60 on a busy one
  awk -v cores="$(nproc)" '{print (($1 > cores) ? "60 (not 20: the machine is busy, load " $1 ")" : 20)}' /proc/loadavg
}

up_in_time() { # NAME
  local started=$SECONDS limit
  limit=$(up_limit)
  "$here/up" --name "$1" && [ $((SECONDS - started)) -le "${limit%% *}" ]
}

is_up_already() { "$here/up" --name mqcheck 2>&1 | grep "is already up"; }

in_cluster() { # NAME COMMAND...
  (eval "$("$here/env" --name "$1")" && "${@:2}")
}

pods_start() { # NAME
  local version
  for version in $(rabbitmq_versions); do
    in_cluster "$1" kubectl run "v${version//./-}" --image="rabbitmq:$version-management" --restart=Never -- cat /opt/rabbitmq/plugins/README ||
      return 1
  done
  for version in $(rabbitmq_versions); do
    in_cluster "$1" kubectl wait --for=jsonpath='{.status.phase}'=Succeeded --timeout=60s "pod/v${version//./-}" || return 1
  done
}

down_leaves_nothing() { # NAME BEFORE
  "$here/down" --name "$1" && same_host "$1" "$2"
}

same_host() { # NAME BEFORE
  local after
  after=$(host_snapshot "$1")
  [ ! -e "$STATES/$1" ] && [ ! -e "$STATES/$1.lock" ] && diff <(echo "$2") <(echo "$after")
}

killed_up_leaves_nothing() { # MILLISECONDS BEFORE
  local pid
  "$here/up" --name mqcheck &
  pid=$!
  sleep "$(($1 / 1000)).$(printf %03d $(($1 % 1000)))" # a fixed delay, because the timing of the kill is what's being tested
  kill -9 "$pid" 2>/dev/null || echo "up had already exited"
  wait "$pid" || true
  down_leaves_nothing mqcheck "$2"
}

two_ups_wait() {
  local first second
  "$here/up" --name mqcheck >"$WORK/first" 2>&1 &
  first=$!
  "$here/up" --name mqcheck >"$WORK/second" 2>&1 &
  second=$!
  wait "$first" && wait "$second" || return 1
  cat "$WORK/first" "$WORK/second"
  [ "$(cat "$WORK/first" "$WORK/second" | grep -c "waiting for it to finish")" = 1 ] &&
    [ "$(cat "$WORK/first" "$WORK/second" | grep -c "is already up")" = 1 ]
}

side_by_side() { # expects mqcheck to be up
  "$here/up" --name mqcheck2 --nodes 1 && pods_start mqcheck2 && "$here/down" --name mqcheck2 &&
    pods_start mqcheck && [ -z "$(processes_of mqcheck2)" ]
}
