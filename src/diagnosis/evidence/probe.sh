# shellcheck shell=sh disable=SC2154
# mqctl defines these before this script:
#   pod           the broker's pod
#   place         the folder of the brokers' folders, as the chart has it
#   volume        where the volume is mounted
#   pods          the pods whose names the broker should find
#   vm            whether a broker's VM is near: `no`, `yes`, or one that `waits`
#   mnesia_log    an Erlang expression that prints the log in the folder `Folder`
#   ask_evidence  a function that calls the broker, unless `vm` is `no`; so is `ask_status`
#   ask_traffic   another such function, which only the doctor defines
# Says what a node knows of its own stop and of its peers': sections of plain text, behind `@@ NAME` each.
# Read-only, for any sh. Files come first, because they need no VM; no secret is printed, a cookie leaves as its hash.
base=
for folder in "${RABBITMQ_MNESIA_BASE:-}" "${RABBITMQ_MNESIA_DIR%/*}" "$place"; do
  if [ -n "$folder" ] && [ -d "$folder" ]; then base=$folder && break; fi
done
# A pod that only reads has no RABBITMQ_NODENAME: the node's name is that of its folder.
node=
for folder in "$base/${RABBITMQ_NODENAME:-rabbit@$pod}" "$base/rabbit@$pod".* "$base"/*"@$pod" "$base"/*"@$pod".* \
  "$base/rabbit@$(uname -n)" "$base"/*@localhost; do
  case $folder in *-plugins-expand | *-feature_flags | *.pid | */mqctl-copy-of-* | */mqctl-removed-*) continue ;; esac
  if [ -d "$folder" ]; then node=${folder##*/} && break; fi
done
dir=$base/$node

section() { printf '\n@@ %s\n' "$1"; }

section id
echo "pod=$pod node=$node now=$(date -u +%s)"
# If the folder of the broker is missing, the volume may contain other files. Such a volume is not empty. Nor is one that cannot be read.
# It is tried: `[ -r ]` of some shells says yes to any root, also to one that has no capabilities.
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
for file in schema.DAT LATEST.LOG DECISION_TAB.LOG nodes_running_at_shutdown rabbit_serial force_load schema_upgrade_lock; do
  if [ -n "$node" ] && [ -e "$dir/$file" ]; then echo "$(stat -c '%Y' "$dir/$file") $file"; fi
done
section tables
if [ -n "$node" ]; then find "$dir" -maxdepth 1 -name 'rabbit_*.DCD' | wc -l; fi
section clean
find "$dir/msg_stores" -name clean.dot 2>/dev/null | head -n 1
section sizes
for folder in msg_stores quorum stream; do
  if [ -n "$node" ] && [ -d "$dir/$folder" ]; then echo "$(du -sk "$dir/$folder" | cut -f1) $folder"; fi
done
section cookie
# The variable overrides the file, which the chart of CloudPirates cannot rewrite after the first start.
if [ -n "${RABBITMQ_ERLANG_COOKIE:-}" ]; then
  printf '%s' "$RABBITMQ_ERLANG_COOKIE" | sha256sum | cut -d' ' -f1
else
  for file in "${HOME:-}/.erlang.cookie" /var/lib/rabbitmq/.erlang.cookie; do
    if [ -r "$file" ]; then tr -d '\r\n' <"$file" | sha256sum | cut -d' ' -f1 && break; fi
  done
fi
section cookie-mode
for file in "${HOME:-}/.erlang.cookie" /var/lib/rabbitmq/.erlang.cookie; do
  if [ -e "$file" ]; then stat -c '%a' "$file" && break; fi
done
section resolver
grep '^search ' /etc/resolv.conf 2>/dev/null
# For how many seconds each Erlang VM of this container runs, and its process: the broker's own, and CLIs that hang.
section vms
read -r up _ </proc/uptime
for stat in /proc/[0-9]*/stat; do
  { read -r line <"$stat"; } 2>/dev/null || continue
  # shellcheck disable=SC2086  # fields; the twentieth behind the name is the start, in hundredths of a second
  case $line in *'(beam.smp)'*) set -- ${line##*) } && echo "$((${up%.*} - ${20} / 100)) ${line%% *}" ;; esac
done

# Mnesia's own log says when the node saw which peer go. This VM takes its memory from the broker's container, so its heaps
# are limited to 8 million words.
peers() {
  if [ -z "$node" ] || ! [ -f "$dir/LATEST.LOG" ]; then return; fi
  section peers
  HOME=/tmp ERL_CRASH_DUMP_SECONDS=0 timeout -k 2 15 erl -noinput -boot start_clean +S 1:1 +sbwt none +hmax 8000000 \
    -eval "[Folder | _] = init:get_plain_arguments(), $mnesia_log, halt()." -extra "$dir" </dev/null 2>&1
}

# Peers whose names this node cannot turn into addresses. Where there is no such command nobody knows.
# Their hosts differ from its own by the pod; only Mnesia keeps a list of them in a file.
names() {
  [ -n "$node" ] && [ -n "$pods" ] || return 0
  section names
  host=${node#*@}
  domain=${host#"${host%%.*}"}
  for peer in $pods; do
    { timeout -k 1 3 getent hosts "$peer$domain" >/dev/null 2>&1; case $? in 2 | 124) echo "$peer$domain" ;; esac; } &
  done
  wait
}

traffic() {
  command -v ask_traffic >/dev/null || return 0
  section traffic
  ask_traffic 2>&1
}

# A broker that runs has nothing to prove; beside one that is known to wait both VMs start at once.
case $vm in waits) peers & ;; esac
answer=
if [ "$vm" != no ]; then
  answer=$(ask_evidence 2>&1)
  reached=$?
  wait
  section vm
  case $reached in
    0) ask_status 2>/dev/null | sed 's/^mqctl /asked /' && printf '%s\n' "$answer" ;;
    124) echo 'silent the broker did not answer in time' && section timed-out ;;
    *) printf 'silent %s\n' "${answer#Error: }" ;;
  esac
fi
case $vm$answer in waits* | *'"running":true'*) ;; *) peers ;; esac
case $answer in *'"running":true'*) traffic ;; *) names ;; esac
section end
