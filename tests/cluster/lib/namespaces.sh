# shellcheck shell=bash
# The cluster runs in its own PID, network, mount, UTS and IPC namespaces. They're kept alive by the holder: a `pause` process that runs
# as PID 1, with the state directory as its argument. When it exits, the kernel kills every process in the cluster.

holders() { # STATE : PIDs of the holder and its parent `unshare`, found by their arguments because a PID file could be stale
  local process words
  for process in /proc/[0-9]*; do
    words=()
    { mapfile -d '' -t words <"$process/cmdline"; } 2>/dev/null || continue
    [ ${#words[@]} -gt 1 ] || continue
    [[ ${words[-2]} != */pause || ${words[-1]} != "$1" ]] || echo "${process#/proc/}"
  done
}

holder_of() { # STATE : PID of the holder itself
  local process
  for process in $(holders "$1"); do
    [[ $(readlink "/proc/$process/exe") == */pause ]] && echo "$process" && return
  done
  return 1
}

start_holder() { # STATE PAUSE : prints the holder's PID; it must not inherit the locks or die with the terminal
  setsid unshare --net --mount --uts --ipc --pid --fork --kill-child --mount-proc --propagation private \
    "$2" "$1" >"$1/log/holder.log" 2>&1 </dev/null 8>&- 9>&- &
  for _ in $(seq 250); do
    holder_of "$1" && return
    sleep 0.02
  done
  die "could not create the namespaces: $(tail -1 "$1/log/holder.log")"
}

connect_host() { # STATE NAME HOLDER : sets SLOT; addresses are 10.SLOT.x.y, and the host-side link name acts as the lock on the slot
  for SLOT in $(seq 200 249); do
    slot_is_free "$SLOT" || continue
    ip link add "mqe2e$SLOT" type veth peer name uplink netns "$3" 2>/dev/null || continue
    ip link set "mqe2e$SLOT" alias "mqctl-e2e $2"
    ip addr add "10.$SLOT.255.1/30" dev "mqe2e$SLOT"
    ip link set "mqe2e$SLOT" up
    ip route add "10.$SLOT.0.0/16" via "10.$SLOT.255.2"
    echo "$SLOT" >"$1/slot"
    return
  done
  die "none of the networks 10.200.0.0/16 to 10.249.0.0/16 is free on this machine" "$ELSEWHERE"
}

ipv6_network() { echo "fd6d:71:$1"; } # SLOT : the first 48 bits of the cluster's IPv6 addresses

connect_host_by_ipv6() { # SLOT : the kernel removes the address and the route together with the link
  local network
  network=$(ipv6_network "$1")
  ip addr add "$network:255::1/64" dev "mqe2e$1" nodad || die "IPv6 is disabled on this machine" "$ELSEWHERE"
  ip route add "$network::/48" via "$network:255::2"
}

slot_is_free() { # SLOT : true if the link name is unused and no host route overlaps the network
  [ ! -e "/sys/class/net/mqe2e$1" ] && [ -z "$(ip -4 route show root "10.$1.0.0/16")" ] &&
    ! ip -4 route show match "10.$1.0.0/16" | grep -qv ^default
}

end_holders() { # STATE : deletes the link first, because the kernel takes a while to clean up a dead namespace's links
  local process pids
  for _ in $(seq 100); do
    pids=$(holders "$1")
    [ -n "$pids" ] || return 0
    if process=$(holder_of "$1"); then nsenter -t "$process" -n ip link del uplink 2>/dev/null || true; fi
    for process in $pids; do kill -9 "$process" 2>/dev/null || true; done
    for process in $pids; do wait_until_gone "$process" || true; done
  done
  die "could not stop the cluster's processes: $(holders "$1" | tr '\n' ' ')"
}

wait_until_gone() { # PID : the holder exits last, after the kernel has killed everything else in its namespace
  for _ in $(seq 600); do
    grep -q '^State:[[:space:]]*[^Z]' "/proc/$1/status" 2>/dev/null || return 0
    sleep 0.02
  done
  return 1
}
