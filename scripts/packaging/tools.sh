# shellcheck shell=bash
# Downloads the tools for building and testing a release into target/packaging. Nothing is installed system-wide.

shopt -s inherit_errexit
. tests/cluster/lib/places.sh
. tests/cluster/lib/parts.sh
. tests/cluster/lib/debian-packages.sh

WORK=$PWD/target/packaging
mkdir -p "$WORK"

# Prints a tool's directory, populating it with `FETCH DIR ARGUMENT...` on first use and whenever the arguments change.
tool() { # NAME FETCH ARGUMENT...
  local directory
  directory=$WORK/$1-$(echo "$*" | sha256sum | cut -c1-8)
  if [ ! -e "$directory.complete" ]; then
    rm -rf "${WORK:?}/$1"-????????{,.complete}
    "$2" "$directory" "${@:3}" >&2
    touch "$directory.complete"
  fi
  echo "$directory"
}

from_conda() { # DIR PACKAGE... : without dependencies
  command -v micromamba >/dev/null || die "micromamba not found; it downloads ${*:2} from conda-forge"
  mkdir -p "$WORK/conda/pkgs"
  micromamba create --quiet --yes --no-deps --root-prefix "$WORK/conda" --prefix "$1" --override-channels --channel conda-forge "${@:2}"
}

# Writes DIR/root.tar with the given packages plus the essential ones from the host's Debian release. Host settings are left out.
debian_root() { # DIR SOURCE_DATE_EPOCH PACKAGE...
  local exclude=() name suites
  tests/cluster/prepare debian
  mkdir "$1"
  for name in man info locale; do exclude+=("--dpkgopt=path-exclude=/usr/share/$name/*"); done
  machine_acquire_settings | grep -v '^Acquire::cdrom' >"$1/acquire.conf"
  mapfile -t suites < <(machine_suites | sed 's#.*#deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] & main#')
  # shellcheck disable=SC2016  # $1 is for the hook
  SOURCE_DATE_EPOCH=$2 TMPDIR=$1 PATH=$(part_path debian)/root/usr/bin:$PATH \
    mmdebstrap --mode=root --variant=essential --quiet --include="${*:3}" \
    --aptopt="$1/acquire.conf" --aptopt='APT::Sandbox::User "root"' "${exclude[@]}" \
    --customize-hook='rm "$1"/etc/dpkg/dpkg.cfg.d/99mmdebstrap' \
    "$(os_release VERSION_CODENAME)" - "${suites[@]}" |
    tar --delete ./etc/apt ./etc/hostname ./etc/resolv.conf >"$1/root.tar"
}

install_helm_and_kubectl() { # DIR : the versions that the test cluster uses
  tests/cluster/prepare helm4 kube
  install -D -t "$1" "$(part_path helm4)/bin/helm" "$(part_path kube)/kubectl"
}
