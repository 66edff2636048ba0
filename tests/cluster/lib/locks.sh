# shellcheck shell=bash
# Locks that make concurrent commands take turns. A cluster's lock file is next to its state directory. `down` deletes it, so after
# locking we check that the path still refers to the same file. Start daemons with 9>&- (and 8>&-), or they will keep holding the lock.

lock_cluster() { # NAME WHAT : holds file descriptor 9 until this process and its short-lived children exit
  local file=$STATES/$1.lock
  while :; do
    mkdir -p "$STATES"
    command exec 9>>"$file" || continue
    if ! flock -n 9; then
      say "$2: another up or down is running for \`$1\`; waiting for it to finish"
      flock 9
    fi
    [ "$file" -ef /proc/self/fd/9 ] && return
  done
}

unlock_and_forget() { # NAME : deletes the file while still holding the lock, so that anyone waiting on it will notice
  rm -f "$STATES/$1.lock"
  exec 9>&-
  rmdir "$STATES" 2>/dev/null || true
}

lock_cache() { # holds file descriptor 8
  mkdir -p "$CACHE/log"
  exec 8>>"$CACHE/lock"
  flock -n 8 && return
  say "another prepare is filling $CACHE; waiting for it"
  flock 8
}
