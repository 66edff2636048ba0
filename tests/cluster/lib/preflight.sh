# shellcheck shell=bash
# Checks the machine's prerequisites before anything is changed.

ELSEWHERE="or use your own cluster: see MQCTL_E2E_USE_CURRENT=1 in tests/cluster/README.md"

declare -A PACKAGES=([gcc]=gcc [python3]=python3 [jq]=jq [openssl]=openssl [curl]=curl [ip]=iproute2 [unshare]=util-linux
  [nsenter]=util-linux [flock]=util-linux [setpriv]=util-linux [perl]=perl [setsid]=util-linux [apt-get]=apt [dpkg]=dpkg)

need_linux() {
  [ "$(uname -s)" = Linux ] || die "the test cluster needs Linux, but this is $(uname -s)" "$ELSEWHERE"
}

need_root() {
  [ "$(id -u)" = 0 ] || die "the test cluster needs root to create namespaces, cgroups and mounts" "sudo -E $0" "$ELSEWHERE"
}

need_debian() {
  local id
  id=$(os_release ID)
  [ "$id" = debian ] || die "the test cluster needs Debian for its packages, but this is \`${id:-an unknown system}\`" "$ELSEWHERE"
}

need_tools() { # TOOL...
  local tool absent=() packages=()
  for tool; do
    command -v "$tool" >/dev/null || { absent+=("$tool"); packages+=("${PACKAGES[$tool]:-$tool}"); }
  done
  [ ${#absent[@]} = 0 ] || die "missing tools: ${absent[*]}" "apt-get install ${packages[*]}" "$ELSEWHERE"
}

need_go() { # the newest module requires 1.26; an older Go downloads that toolchain automatically if it's allowed to
  command -v go >/dev/null || die "cannot build Kubernetes and Helm: Go is not installed" "install micromamba, or Go 1.26 or later" "$ELSEWHERE"
  local minor
  minor=$(go env GOVERSION | sed -n 's/^go1\.\([0-9]*\).*/\1/p')
  [ "${minor:-0}" -ge 26 ] && return
  [ "${minor:-0}" -ge 21 ] && [ "$(go env GOTOOLCHAIN)" != local ] && return
  die "$(go env GOVERSION) is too old: Go 1.26 is required" "install Go 1.26 or later, or set GOTOOLCHAIN=auto" "$ELSEWHERE"
}

existing_folder() { # PATH : the path itself, or its nearest existing parent
  local path=$1
  while [ ! -d "$path" ]; do path=$(dirname "$path"); done
  echo "$path"
}

need_disk() { # DIR MEGABYTES WHAT
  local free
  free=$(df --output=avail -m "$(existing_folder "$1")" | tail -1)
  [ "$free" -ge "$2" ] || die "not enough disk space for $3: $1 has ${free// /} MB free, but needs $2 MB" \
    "set MQCTL_E2E_CACHE (and MQCTL_E2E_STATE) to directories on a larger disk" "$ELSEWHERE"
}

need_visible() { # DIR VARIABLE : /run, /var/lib and /var/log are replaced inside the cluster, and overlayfs can't be stacked on overlayfs
  case $(realpath -m "$1")/ in
    /run/* | /var/lib/* | /var/log/*) die "$1 would be hidden inside the cluster" "set $2 to a directory outside /run, /var/lib and /var/log" ;;
  esac
  [ "$(stat -f -c %T "$(existing_folder "$1")")" != overlayfs ] || die "$1 is on overlayfs, which cannot store container layers" \
    "set $2 to a directory on ext4, xfs or tmpfs (in a container, use a volume)" "$ELSEWHERE"
}

preflight_up() {
  need_linux && need_root
  need_tools python3 jq openssl curl ip unshare nsenter setsid setpriv flock
  need_visible "$CACHE" MQCTL_E2E_CACHE && need_visible "$STATES" MQCTL_E2E_STATE
  need_disk "$STATES" 2000 "a cluster"
}

preflight_prepare() { # PART... : the parts to build
  need_linux && need_debian && need_tools apt-get dpkg flock
  case $* in shellcheck | cargo-deny | book-tools | prometheus | python-tools) return ;; esac
  need_root && need_tools gcc python3 perl jq curl unshare setpriv && need_visible "$CACHE" MQCTL_E2E_CACHE
  if can_download; then
    need_disk "$CACHE" 4000 "the missing parts"
    return
  fi
  need_go
  case " $* " in
    *" kube "*) need_disk "$CACHE" 10000 "building Kubernetes" ;;
    *) need_disk "$CACHE" 4000 "the missing parts" ;;
  esac
}
