# shellcheck shell=sh disable=SC2154
# Prints what a broker knows about its own shutdown and its peers', as plain-text sections that
# each start with `@@ NAME`. The script is read-only and runs in any sh. It never prints a secret;
# the Erlang cookie appears only as a hash.
#
# mqctl prepends these definitions:
#   pod           the broker's pod
#   place         the parent of the broker's data directory, according to the chart
#   volume        where the volume is mounted
#   home          the directory with the cookie, or empty if unknown; a cookie anywhere else is an earlier chart's leftover
#   pods          the pods whose names the broker should be able to resolve
#   vm            whether a broker VM is running here: `no`, `yes`, or `waits` if it's booting
#   mnesia_log    an Erlang expression that prints the log in the directory `Dir`
#   ask_broker    a function that requests the evidence (unless `vm` is `no`); see call.sh for `print_answer`
#   is_doctor     whether it also requests the status and, from a running broker, the traffic
base=
for entry in "${RABBITMQ_MNESIA_BASE:-}" "${RABBITMQ_MNESIA_DIR%/*}" "$place"; do
  if [ -n "$entry" ] && [ -d "$entry" ]; then base=$entry && break; fi
done
# A helper pod has no RABBITMQ_NODENAME, so take the node name from the directory name.
node=
for entry in "$base/${RABBITMQ_NODENAME:-rabbit@$pod}" "$base/rabbit@$pod".* "$base"/*"@$pod" "$base"/*"@$pod".* \
  "$base/rabbit@$(uname -n)" "$base"/*@localhost; do
  case $entry in *-plugins-expand | *-feature_flags | *.pid | */mqctl-copy-of-* | */mqctl-removed-*) continue ;; esac
  if [ -d "$entry" ]; then node=${entry##*/} && break; fi
done
dir=$base/$node

section() { printf '\n@@ %s\n' "$1"; }

section id
echo "pod=$pod node=$node now=$(date -u +%s)"

# This visits every file of every queue, so `doctor` leaves it until it knows that the broker isn't running.
sizes() {
  section sizes
  for entry in msg_stores quorum stream; do
    if [ -n "$node" ] && [ -d "$dir/$entry" ]; then echo "$(du -sk "$dir/$entry" | cut -f1) $entry"; fi
  done

  # This shows whether a broker that was given up kept running.
  if [ "$vm" = no ] && [ -n "$node" ]; then
    section last-write
    find "$dir/msg_stores" "$dir/quorum" "$dir/stream" -type f -exec stat -c %Y {} + 2>/dev/null | sort -n | tail -n 1
  fi
}

# Erlang reads the fence file if the chart's script or the pod tells it to, or through a `.erlang` that outlasts the container.
fence() {
  section fence
  head -n 1 "$place/mqctl-fence" 2>/dev/null

  [ "$vm" != no ] || return 0
  case ${ERL_AFLAGS:-} in *mqctl-fence*) return 0 ;; esac
  grep -qs mqctl-fence /mqctl/scripts/start-broker.sh && return 0
  [ -w "${HOME:-}" ] && [ "$(stat -L -c %d "$HOME")" != "$(stat -c %d /)" ] && return 0
  section forgets-fence
}

unwritable() {
  section unwritable
  for entry in "$dir" "$base" "$volume"; do
    [ "$entry" != / ] || continue
    [ -d "$entry" ] || continue
    [ -w "$entry" ] || echo "$entry has $(stat -L -c 'owner %u:%g and mode %a' "$entry"), and the container runs as $(id -u):$(id -g)"
    break
  done
}

files() {
  # Even without the broker's directory, a volume isn't blank if it holds other data or is unreadable. Attempt a real read, because in some
  # shells `[ -r ]` always succeeds for root, even without capabilities.
  flags=$base/$node-feature_flags
  section elsewhere
  if [ -n "$node" ]; then
    { ls "$dir/." && if [ -e "$flags" ]; then cat "$flags"; fi; } 2>&1 >/dev/null | head -n 1
  elif [ -d "$volume" ]; then
    find "$volume/" -maxdepth 8 \( -name lost+found -o -name 'mqctl-removed-*' \) -prune \
      -o \( -name schema.DAT -o -name msg_stores -o -name coordination \) -print 2>&1 | head -n 1
  else
    echo "$volume is not there"
  fi

  section flags
  if [ -n "$node" ]; then cat "$flags" 2>/dev/null; fi
  for file in nodes_running_at_shutdown cluster_nodes.config; do
    if [ -n "$node" ] && [ -f "$dir/$file" ]; then
      section "$file"
      cat "$dir/$file"
    fi
  done

  section times
  for file in schema.DAT LATEST.LOG DECISION_TAB.LOG nodes_running_at_shutdown rabbit_serial rabbit_durable_queue.DCD \
    force_load schema_upgrade_lock; do
    if [ -n "$node" ] && [ -e "$dir/$file" ]; then echo "$(stat -c '%Y' "$dir/$file") $file"; fi
  done

  # Until a broker has booted, only Ra has files below its directory. Any others are data in a layout that mqctl doesn't know.
  section unknown-layout
  if [ -n "$node" ] && ! [ -e "$dir/rabbit_serial" ]; then
    find "$dir" \( -name coordination -o -name quorum \) -prune -o -type f -path "$dir/*/*" -print 2>/dev/null | head -n 1
  fi

  section tables
  if [ -n "$node" ]; then find "$dir" -maxdepth 1 -name 'rabbit_*.DCD' | wc -l; fi

  # The file belongs to a message store, so there's no need to visit every queue's directory.
  section clean
  find "$dir/msg_stores" -name queues -prune -o -name clean.dot -print 2>/dev/null | head -n 1

  # Each member of a quorum queue or a stream has a directory.
  section replicas
  for member in "$dir"/quorum/*/*/ "$dir"/stream/*/; do
    if [ -d "$member" ]; then echo yes && break; fi
  done

  if [ "$is_doctor" != true ]; then
    sizes
    fence
  fi

  section cookie
  # The variable overrides the file, which the CloudPirates chart can't rewrite after the first start.
  if [ -n "${RABBITMQ_ERLANG_COOKIE:-}" ]; then
    printf '%s' "$RABBITMQ_ERLANG_COOKIE" | sha256sum | cut -d' ' -f1
  else
    for file in "${home:-${HOME:-}}/.erlang.cookie" "${home:-/var/lib/rabbitmq}/.erlang.cookie"; do
      if [ -r "$file" ]; then tr -d '\r\n' <"$file" | sha256sum | cut -d' ' -f1 && break; fi
    done
  fi

  section cookie-mode
  for file in "${home:-${HOME:-}}/.erlang.cookie" "${home:-/var/lib/rabbitmq}/.erlang.cookie"; do
    if [ -e "$file" ]; then stat -c '%a' "$file" && break; fi
  done

  # Only the broker's own container is meant to write. The start gate and helper pods mount the volume read-only.
  if [ "$vm" != no ]; then unwritable; fi

  section resolver
  grep '^search ' /etc/resolv.conf 2>/dev/null
}

# The age in seconds and PID of each Erlang VM in this container: the broker's, and any hung CLIs.
section vms
read -r up _ </proc/uptime
for stat in /proc/[0-9]*/stat; do
  { read -r line <"$stat"; } 2>/dev/null || continue
  # shellcheck disable=SC2086  # split into fields; the 20th after the name is the start time in 1/100 s
  case $line in *'(beam.smp)'*) set -- ${line##*) } && echo "$((${up%.*} - ${20} / 100)) ${line%% *}" ;; esac
done

# Each VM's open file limit, the container's hard limit (which this shell inherits), and the VM's PID.
section open-files
for process in /proc/[0-9]*; do
  read -r line <"$process/comm" || continue
  [ "$line" = beam.smp ] || continue
  while read -r _ _ kind limit _; do
    # shellcheck disable=SC3045  # dash, bash and BusyBox all support it
    if [ "$kind" = files ]; then echo "$limit $(ulimit -Hn) ${process##*/}"; fi
  done <"$process/limits"
done 2>/dev/null

# Mnesia's own log records when the broker saw each peer go down. This VM counts against the broker container's memory, so its heaps are
# capped at 8 million words. Without +Q, its port table grows with the open-files limit and can take gigabytes.
peers() {
  if [ -z "$node" ] || ! [ -f "$dir/LATEST.LOG" ]; then return; fi
  section peers
  HOME=/tmp ERL_CRASH_DUMP_SECONDS=0 timeout -k 2 15 erl -noinput -boot start_clean +S 1:1 +Q 1024 +sbwt none +hmax 8000000 \
    -eval "[Dir | _] = init:get_plain_arguments(), $mnesia_log, halt()." -extra "$dir" </dev/null 2>&1
}

# Prints the host, the reason for needing it, and getent's exit code. Skips IP addresses and unexpanded variables.
look_up() { # HOST SOURCE
  case $1 in -* | *[!a-zA-Z0-9._-]*) return ;; *[a-zA-Z]*) ;; *) return ;; esac
  resolve "$1" || resolve "$1"
  echo "$1 $2 $?"
}

# A resolver that gives up exits as if the name didn't exist, so its timeout has to be longer than ours.
# `hosts` would first try every search domain for IPv6, which hangs if there's no upstream DNS server.
resolve() { (RES_OPTIONS=timeout:5 && export RES_OPTIONS && timeout -k 1 3 getent ahosts "$1") >/dev/null 2>&1; }

# Prints the key and the host of each setting that names a server. It reads the files, because a broker that can't boot may not
# respond. The rest of a URL may be secret.
configured_hosts() {
  etc=/opt/bitnami/rabbitmq/etc/rabbitmq
  [ -d "$etc" ] || etc=/etc/rabbitmq
  main=${RABBITMQ_CONFIG_FILE:-$etc/rabbitmq}

  keys='cluster_formation\.([a-z0-9]+\.host|dns\.hostname|(classic_config\.nodes|etcd\.endpoints)\.[a-z0-9]+)'
  keys=$keys'|auth_ldap\.servers\.[a-z0-9]+|auth_http\.[a-z]+_path|auth_oauth2\.(issuer|jwks_ur[il])'
  keys=$keys'|definitions\.https\.url|log\.syslog\.host'

  grep -hE "^ *($keys) *=" "${main%.conf}.conf" "${RABBITMQ_CONFIG_FILES:-$etc/conf.d}"/*.conf 2>/dev/null |
    tr -d "\"' \r" | sed -e '/[?#].*@/d' -e 's|=[a-z]*://|=|' -e 's|=.*@|=|' -e 's|[:/?#].*||' -e 's|=| |' | head -n 20
}

# Looks up every name that the broker depends on. The API server's name shows whether cluster DNS works at all.
names() {
  [ -n "$pods" ] || return 0
  section names
  look_up kubernetes.default.svc cluster &

  own=${RABBITMQ_NODENAME:-${node:-${RABBITMQ_NODE_NAME:-}}}
  case $own in *@*) host=${own#*@} ;; *) host=${node#*@} ;; esac
  look_up "$host" own &

  # Only Mnesia keeps a peer list on disk, so derive the peers' names from our own, which differs only in the pod name.
  for peer in $pods; do
    if [ "${host%%.*}" = "$pod" ] && [ "$peer" != "$pod" ]; then look_up "$peer${host#"$pod"}" peer & fi
  done

  configured_hosts | {
    while read -r key server; do look_up "$server" "$key" & done
    wait
  }
  wait
}

# A broker takes a while to respond, so get on with the rest. Its peer log is only needed if it isn't running.
case $vm in
  yes) { files; names; } & reader=$! ;;
  waits) files; peers & ;;
  *) files ;;
esac
answer=
if [ "$vm" != no ]; then
  ask_broker
  answer=$(print_answer 1 2>&1)
  reached=$?

  # If the reader was killed, its missing sections would look like missing data.
  if [ "$vm" = yes ]; then wait "$reader" || exit; fi
  wait
  section vm
  case $reached:$answer in
    0:*) print_answer 2 2>/dev/null | sed 's/^mqctl /asked /' && printf '%s\n' "$answer" ;;
    124:* | *'the request took more than'*) echo 'silent the broker did not respond in time' && section timed-out ;;
    *) printf 'silent %s\n' "${answer#Error: }" ;;
  esac
fi
case $vm$answer in waits* | *'"running":true'*) ;; *) peers ;; esac
case $is_doctor:$answer in
  true:*'"running":true'*) section traffic && print_answer 3 2>&1 ;;
  true:*) sizes ;;
esac
section end
