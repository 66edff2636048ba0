# shellcheck shell=bash disable=SC2034
# The parts that make up a cluster. Each is cached under a hash of its inputs, so changing a version or source file triggers a rebuild.
# A part's directory is always complete if it exists, because it's built as DIR.new and then renamed.

SOURCES=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
# shellcheck source=tests/cluster/lib/conda-packages.sh
. "$SOURCES/lib/conda-packages.sh"

if [ "${MQCTL_E2E_MINIMAL:-}" = 1 ]; then # only what the demo needs
  RABBITMQ_PARTS=(rabbitmq-sid) TEST_TOOLS=()
elif can_download; then
  RABBITMQ_PARTS=(rabbitmq-bookworm rabbitmq-trixie rabbitmq-conda rabbitmq-sid rabbitmq-busybox) TEST_TOOLS=(helm3 helmfile shellcheck)
else
  RABBITMQ_PARTS=(rabbitmq-bookworm rabbitmq-trixie rabbitmq-sid rabbitmq-busybox) TEST_TOOLS=(helm3 shellcheck)
fi
if [ "${MQCTL_E2E_MINIMAL:-}" != 1 ] && command -v go >/dev/null; then TEST_TOOLS+=(operator); fi
PARTS=(debian kube coredns helm4 pause "${RABBITMQ_PARTS[@]}" images "${TEST_TOOLS[@]}")
# Tests pass these to `prepare` as needed.
ON_DEMAND=(argo-cd backup-stores book-tools cargo-deny chart-images client-image erlang flux prometheus python-tools rabbitmq-steps
  rabbitmq-uutils runners sops vm)
declare -A KEYS=()

part_files() { # PART : its input files and directories, in addition to parts/PART
  case $1 in
    debian | erlang | prometheus | shellcheck | vm) echo lib/debian-packages.sh ;;
    kube | coredns) echo "$1/main.go $1/go.mod $1/go.sum lib/go-build.sh lib/conda-packages.sh" ;;
    helm3 | helm4) echo lib/go-build.sh lib/conda-packages.sh ;;
    argo-cd | backup-stores | book-tools | helmfile | python-tools | runners | sops | cargo-deny) echo lib/conda-packages.sh ;;
    flux) echo flux lib/go-build.sh ;;
    operator) echo operator lib/go-build.sh image/docker-archive.py ;;
    pause) echo image/pause.c image/docker-archive.py ;;
    rabbitmq-*) echo lib/rabbitmq-image.sh lib/debian-packages.sh image/rootfs image/docker-archive.py ;;
    chart-images) echo lib/rabbitmq-image.sh lib/debian-packages.sh image/bitnami-layout image/docker-archive.py ;;
    client-image) echo lib/debian-packages.sh image/docker-archive.py ;;
    images) echo image/import-images ;;
  esac
}

part_needs() { # PART : the parts it depends on
  case $1 in
    rabbitmq-conda) echo debian rabbitmq-trixie ;;
    rabbitmq-busybox | rabbitmq-uutils) echo debian rabbitmq-sid ;;
    rabbitmq-steps) echo debian rabbitmq-bookworm rabbitmq-trixie ;;
    chart-images) echo debian rabbitmq-bookworm rabbitmq-trixie && if can_download; then echo rabbitmq-steps; fi ;;
    rabbitmq-*) echo debian ;;
    operator) echo kube ;;
    vm) echo debian ;;
    images) echo debian pause "${RABBITMQ_PARTS[@]}" ;;
  esac
}

part_key() { # PART : sets KEYS[PART]; the key for `images` also covers its dependencies
  [ -z "${KEYS[$1]:-}" ] || return 0
  local part needed=
  if [ "$1" = images ]; then
    for part in $(part_needs images); do part_key "$part"; needed+=" ${KEYS[$part]}"; done
  fi
  # shellcheck disable=SC2046  # a list of names without spaces
  KEYS[$1]=$(cd "$SOURCES" && {
    echo "$1 $needed $(uname -m) $(os_release VERSION_CODENAME)${MQCTL_E2E_FROM_SOURCE:-}"
    find "parts/$1" $(part_files "$1") -type f -print0 | sort -z | xargs -0 sha256sum
  } | sha256sum | cut -c1-12)
}

keep_parts_of() { # STATE : records the parts a cluster runs on, so that later source edits don't affect commands for that cluster
  local part
  for part in "${PARTS[@]}"; do part_key "$part" && echo "$part ${KEYS[$part]}"; done >"$1/parts"
}

use_parts_of() { # STATE
  local part key
  [ ! -f "$1/parts" ] || while read -r part key; do KEYS[$part]=$key; done <"$1/parts"
}

part_path() { # PART : its cache directory, which may not exist yet
  part_key "$1"
  echo "$CACHE/$1-${KEYS[$1]}"
}

missing_parts() { # PART... : prints the ones that aren't cached yet, and marks the rest as used
  local part
  for part; do
    part_key "$part"
    touch -c "$CACHE/$part-${KEYS[$part]}" 2>/dev/null || true
    [ -d "$CACHE/$part-${KEYS[$part]}" ] || echo "$part"
  done
}

rabbitmq_versions() { # the actual versions in the cached images, oldest first
  uniq "$(part_path images)/versions"
}
