# shellcheck shell=bash
# Takes programs from conda-forge if the machine has micromamba. That needs seconds, and compiling them needs a quarter of an hour.

can_download() { [ "${MQCTL_E2E_FROM_SOURCE:-}" != 1 ] && [ "$(uname -m)" = x86_64 ] && command -v micromamba >/dev/null; }

download_programs() { # OUT 'PACKAGE=VERSION...' PROGRAM... : the programs are written in Go and need no other package
  local program root=$CACHE/conda packages
  read -ra packages <<<"$2"
  rm -rf "$root/unpacked"
  mkdir -p "$1" "$root/pkgs"
  micromamba create --yes --no-deps --root-prefix "$root" --prefix "$root/unpacked" \
    --override-channels --channel conda-forge "${packages[@]}"
  for program in "${@:3}"; do mv "$root/unpacked/bin/$program" "$1/"; done
  micromamba env remove --yes --root-prefix "$root" --prefix "$root/unpacked"
}
