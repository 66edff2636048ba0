# shellcheck shell=bash
# One cgroup per node, because the kubelet requires its cgroupRoot to exist. Supports cgroup v1 (one hierarchy per controller) and v2.

CGROUPS=/sys/fs/cgroup
V1_CONTROLLERS=(cpu cpuacct cpuset memory devices freezer blkio pids systemd)
V2_CONTROLLERS=(cpu cpuset memory pids io)

# By default, all pods combined get as much CPU time as one host process, so polling tests would slow down the boots they're waiting for.
WEIGHT_OF_PODS=4

make_cgroups() { # NAME NODES STATE
  if [ -f "$CGROUPS/cgroup.controllers" ]; then make_cgroups_v2 "$@"; else make_cgroups_v1 "$@"; fi
}

make_cgroups_v1() {
  local controller n file
  for controller in "${V1_CONTROLLERS[@]}"; do
    [ -d "$CGROUPS/$controller" ] || continue
    for n in $(seq "$2"); do mkdir -p "$CGROUPS/$controller/mq-$1/n$n"; done
  done
  echo $((1024 * WEIGHT_OF_PODS)) >"$CGROUPS/cpu/mq-$1/cpu.shares"
  for n in "" $(seq -f /n%g "$2"); do # a new cpuset has no CPUs or memory, so nothing can run in it
    for file in cpuset.cpus cpuset.mems; do cat "$CGROUPS/cpuset/$file" >"$CGROUPS/cpuset/mq-$1$n/$file"; done
  done
}

make_cgroups_v2() { # controllers must be delegated level by level; the root's original setting is saved for `down`
  local n
  cp "$CGROUPS/cgroup.subtree_control" "$3/subtree_control.before"
  pass_controllers_down "$CGROUPS"
  mkdir -p "$CGROUPS/mq-$1" && pass_controllers_down "$CGROUPS/mq-$1"
  echo $((100 * WEIGHT_OF_PODS)) >"$CGROUPS/mq-$1/cpu.weight"
  for n in $(seq "$2"); do mkdir -p "$CGROUPS/mq-$1/n$n"; done
}

pass_controllers_down() { # CGROUP
  local controller
  for controller in "${V2_CONTROLLERS[@]}"; do
    grep -qw "$controller" "$1/cgroup.subtree_control" && continue
    echo "+$controller" >"$1/cgroup.subtree_control" || die "cannot delegate the cgroup controller \`$controller\` under $1" \
      "in a container, move the processes of its root cgroup into a child first, as kind and k3s do"
  done
}

remove_cgroups() { # NAME STATE : fails if any are still busy after 10 s
  local cgroup try
  for try in $(seq 100); do
    for cgroup in "$CGROUPS/mq-$1" "$CGROUPS"/*/mq-"$1"; do
      [ ! -d "$cgroup" ] || find "$cgroup" -depth -type d -exec rmdir {} + 2>/dev/null || true
    done
    compgen -G "$CGROUPS/mq-$1" >/dev/null || compgen -G "$CGROUPS/*/mq-$1" >/dev/null || { restore_root_cgroup "$2"; return 0; }
    sleep 0.1 # the kernel takes a moment to release a cgroup after its last process exits
  done
  return "$((try > 0))"
}

restore_root_cgroup() { # STATE : disables what make_cgroups_v2 enabled, unless another cluster still needs it
  local controller
  [ -f "$1/subtree_control.before" ] || return 0
  ! compgen -G "$CGROUPS/mq-*" >/dev/null || return 0
  for controller in "${V2_CONTROLLERS[@]}"; do
    grep -qw "$controller" "$1/subtree_control.before" || echo "-$controller" >"$CGROUPS/cgroup.subtree_control" || true
  done
}
