#!/bin/sh
# Usage: start-broker.sh COMMAND...
# The last part of the start gate: it runs COMMAND unless the broker would start from empty or stale data.
# This can't be an init container. Those are skipped when a container restarts, and a service mesh may block their traffic.
set -eu
volume=${MQCTL_VOLUME:-/var/lib/rabbitmq}
base=${RABBITMQ_MNESIA_BASE:-$volume/mnesia}
dir=${RABBITMQ_MNESIA_DIR:-$base/$RABBITMQ_NODENAME}
gate=/tmp/gate # exists while the broker is at the gate; `mqctl recover` writes `open` to it

# A shell running as PID 1 ignores SIGTERM unless it sets a trap.
trap 'exit 143' TERM INT

# If mqctl has set newer data aside, as it does for a broker that it replaces, the broker is meant to start empty.
is_superseded() { # DIRECTORY
  for aside in "$base"/mqctl-copy-of-* "$base"/mqctl-removed-*; do
    # shellcheck disable=SC3013 # dash, bash and BusyBox all support it
    if [ "$aside" -nt "$1" ]; then return 0; fi
  done
  return 1
}

# Another chart, release name or namespace puts the database in another directory, where RabbitMQ would ignore it.
require_no_other_database() {
  # Every database has a message store. The patterns skip hidden directories, where storage systems put their snapshots.
  for store in "$volume"/*/msg_stores "$volume"/*/*/msg_stores "$volume"/*/*/*/msg_stores "$volume"/*/*/*/*/msg_stores; do
    case $store in */mqctl-*) continue ;; esac
    if [ -d "$store" ] && ! is_superseded "${store%/*}"; then
      echo "start-gate: refusing to start empty, because the volume has another database in ${store%/*}" >&2
      exit 78
    fi
  done
}

uses_mnesia() {
  [ -e "$dir/schema.DAT" ] && ! grep -qsw khepri_db "$base/$RABBITMQ_NODENAME-feature_flags"
}

wait_until_safe() {
  : >"$gate"

  # Without +Q, Erlang's port table grows with the open-files limit and can take gigabytes.
  # The trap doesn't run while a command is in the foreground.
  ERL_FLAGS="-hidden -dist_listen false +Q 1024 ${RABBITMQ_CTL_ERL_ARGS:-}" ERL_CRASH_DUMP_SECONDS=0 \
    escript -i /mqctl/scripts/stale-start.erl "$dir" "$RABBITMQ_NODENAME" "$gate" &
  wait $!

  # The preStop hook removes the file first if the pod is being deleted. A broker that started now would miss the SIGTERM.
  rm "$gate" 2>/dev/null || exit 143
}

# Some container runtimes default to 1024, and every connection needs a file descriptor.
# shellcheck disable=SC3045 # dash, bash and BusyBox all support these options
raise_open_files_limit() {
  if [ "$(ulimit -Sn)" -lt 65536 ]; then ulimit -Sn 65536 || ulimit -Sn "$(ulimit -Hn)" || true; fi 2>/dev/null
}

rm -f "$gate"
if [ ! -d "$dir/msg_stores" ] && [ ! -e "$dir/rabbit_serial" ]; then require_no_other_database; fi
if uses_mnesia && [ ! -e "$dir/force_load" ]; then wait_until_safe; fi
raise_open_files_limit

# `mqctl recover` writes this file to keep out the brokers that the cluster went on without.
if [ -e "$base/mqctl-fence" ]; then export ERL_AFLAGS="-run file eval $base/mqctl-fence ${ERL_AFLAGS:-}"; fi
exec "$@"
