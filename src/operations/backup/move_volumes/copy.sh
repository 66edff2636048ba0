# shellcheck shell=sh
# Usage: copy.sh FROM TO
# Copies every file on a volume, preserving modes and timestamps, then verifies the copy.
set -eu
cd "$1"
entries() { find . -mindepth 1 -maxdepth 1 ! -name lost+found "$@"; }

# No pipeline starts with `find`, because that would hide its failure, and two empty lists are equal.
checksums() {
  list=$(find . -name lost+found -prune -o -type f -exec sha256sum {} +) && printf '%s\n' "$list" | sort
}

# An earlier attempt may have left read-only files behind. The Rust `cp` also won't replace a hard link unless it's told to.
entries -exec cp -af --remove-destination -t "$2" {} +
sync -f "$2"

original=$(checksums)
copy=$(cd "$2" && checksums)
if [ "$original" != "$copy" ]; then
  echo 'the copy differs from the volume' >&2
  exit 1
fi
