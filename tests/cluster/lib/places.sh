# shellcheck shell=bash disable=SC2034
# Shared paths, message helpers, and support for using an existing cluster.

CACHE=${MQCTL_E2E_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/mqctl-e2e}  # builds and downloads, kept until `free`
STATES=${MQCTL_E2E_STATE:-/var/tmp/mqctl-e2e}                        # one directory per cluster; short, because it's part of socket paths
STARTED=${STARTED:-$(date +%s%N)}

say() { # logs a line with the elapsed time to stderr, keeping stdout clean for scripts
  local ms=$((($(date +%s%N) - STARTED) / 1000000))
  printf '%4d.%01ds %s\n' $((ms / 1000)) $((ms % 1000 / 100)) "$*" >&2
}

die() { # MESSAGE [HINT...]
  printf 'error: %s\n' "$1" >&2
  shift
  [ $# = 0 ] || printf 'hint: %s\n' "$@" >&2
  exit 1
}

os_release() { # FIELD
  sed -n "s/^$1=\"*\([^\"]*\)\"*/\1/p" /etc/os-release 2>/dev/null || true
}

megabytes() { # DIR... : disk usage in MB; missing directories count as 0
  { du -smc "$@" 2>/dev/null || true; } | awk 'END {print $1 + 0}'
}

# With MQCTL_E2E_USE_CURRENT=1, the tests use the cluster in KUBECONFIG, and these scripts don't start or stop anything.
uses_current() { [ "${MQCTL_E2E_USE_CURRENT:-}" = 1 ]; }

leave_current_alone() { # COMMAND : exits with a notice if the tests are using the current cluster
  uses_current || return 0
  echo "MQCTL_E2E_USE_CURRENT=1: $1 does nothing; the tests use the cluster in KUBECONFIG=${KUBECONFIG:-~/.kube/config}" >&2
  exit 0
}
