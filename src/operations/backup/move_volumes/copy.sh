# shellcheck shell=sh
# copy.sh FROM TO : copies all files of a volume with their modes and times, and compares them.
set -eu
cd "$1"
entries() { find . -mindepth 1 -maxdepth 1 ! -name lost+found "$@"; }
checksum() { find . -name lost+found -prune -o -type f -exec cksum {} + | sort | cksum; }

entries -exec cp -a -t "$2" {} +
sync -f "$2"
if [ "$(checksum)" != "$(cd "$2" && checksum)" ]; then
  echo 'the copy differs from the volume' >&2
  exit 1
fi
