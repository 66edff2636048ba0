# shellcheck shell=bash disable=SC2154  # `here` is set by the script that sources this file
# Checks interrupted builds, using a hard-linked copy of the cache with some quick-to-build parts removed.

check_prepare() {
  export MQCTL_E2E_CACHE=$WORK/cache
  cp -al "$CACHE" "$WORK/cache"
  expect "killing prepare leaves no processes or mounts" killed_prepare_leaves_nothing
  expect "the next prepare builds the missing parts" interrupted_prepare_is_redone
  expect "a concurrent prepare waits and builds nothing twice" two_prepares_wait
  expect "killing up during prepare leaves no processes" killed_up_ends_prepare
  expect "free deletes the cache and reports its size" frees
  unset MQCTL_E2E_CACHE
}

take_away() { # PART... : removes them from the copy of the cache
  local part
  for part; do part_key "$part" && rm -rf "$WORK/cache/$part-${KEYS[$part]}"; done
}

at_work() { compgen -G "$WORK/cache/*.new/containerd" >/dev/null; }

kill_at_work() { # PID
  for _ in $(seq 300); do
    at_work && break
    sleep 0.1
  done
  at_work && kill -9 "$1" || return 1
  wait "$1" || true
}

processes_of_cache() { grep -lsaF -f <(echo "$WORK/cache/") /proc/[0-9]*/cmdline | grep -v "/proc/$$/" || true; }

nothing_at_work() { # the kernel takes a moment to tear down a killed namespace
  for _ in $(seq 50); do
    [ -n "$(processes_of_cache)" ] || break
    sleep 0.1
  done
  [ -z "$(processes_of_cache)" ] && ! grep -q "$WORK/cache" /proc/self/mountinfo
}

killed_prepare_leaves_nothing() {
  take_away images
  "$here/prepare" &
  kill_at_work $! && nothing_at_work && at_work # the unfinished .new directory is still there
}

interrupted_prepare_is_redone() {
  "$here/prepare" && ! at_work && [ -s "$(CACHE=$WORK/cache part_path images)/versions" ]
}

two_prepares_wait() {
  local first second
  take_away pause images
  "$here/prepare" >"$WORK/first" 2>&1 &
  first=$!
  "$here/prepare" >"$WORK/second" 2>&1 &
  second=$!
  wait "$first" && wait "$second" || return 1
  cat "$WORK/first" "$WORK/second"
  [ "$(cat "$WORK/first" "$WORK/second" | grep -c "another prepare is filling")" = 1 ] &&
    [ "$(cat "$WORK/first" "$WORK/second" | grep -c "of 2] ")" = 2 ]
}

killed_up_ends_prepare() {
  take_away images
  "$here/up" --name mqcheck &
  kill_at_work $! && nothing_at_work && "$here/down" --name mqcheck
}

frees() { "$here/free" 2>&1 | grep "freed [0-9]* MB" && [ ! -e "$WORK/cache" ] && [ -d "$CACHE" ]; }
