# shellcheck shell=bash
# Fetches the tools that a release and its test need into target/packaging. Nothing is installed on this computer.

shopt -s inherit_errexit
. tests/cluster/lib/places.sh
. tests/cluster/lib/parts.sh
. tests/cluster/lib/debian-packages.sh

WORK=$PWD/target/packaging
mkdir -p "$WORK"

# Prints the folder of a tool, which `FETCH FOLDER ARGUMENT...` fills at the first call. Other arguments replace the folder.
tool() { # NAME FETCH ARGUMENT...
  local folder
  folder=$WORK/$1-$(echo "$*" | sha256sum | cut -c1-8)
  if [ ! -e "$folder.complete" ]; then
    rm -rf "${WORK:?}/$1"-????????{,.complete}
    "$2" "$folder" "${@:3}" >&2
    touch "$folder.complete"
  fi
  echo "$folder"
}

from_conda() { # FOLDER PACKAGE... : without the packages that they depend on
  command -v micromamba >/dev/null || die "micromamba not found; it downloads ${*:2} from conda-forge"
  mkdir -p "$WORK/conda/pkgs"
  micromamba create --quiet --yes --no-deps --root-prefix "$WORK/conda" --prefix "$1" --override-channels --channel conda-forge "${@:2}"
}

# Writes FOLDER/root.tar: the essential packages of this computer's Debian release, and these. It contains no setting of this computer.
debian_root() { # FOLDER SOURCE_DATE_EPOCH PACKAGE...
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

install_helm_and_kubectl() { # FOLDER : those of the test cluster
  tests/cluster/prepare helm4 kube
  install -D -t "$1" "$(part_path helm4)/bin/helm" "$(part_path kube)/kubectl"
}
