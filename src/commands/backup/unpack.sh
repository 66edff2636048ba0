# shellcheck shell=sh
# unpack.sh SHA256 FOLDER FORCE_LOAD [STALE_FOLDER...]
# Replaces the data of a broker with the archive on standard input, whose paths start at the root.
set -eu
expected=$1 folder=$2 force_load=$3
shift 3

mkdir -p "$folder"
find "$folder" -mindepth 1 -maxdepth 1 ! -name lost+found -exec rm -rf {} +

# tar takes an input that ends between two files for complete, and leaves the padding at the end unread.
actual=$({ { tee /dev/fd/3 | sha256sum >&4; } 3>&1 | { tar -C / -xf - && cat >/dev/null; }; } 4>&1)
if [ "${actual%% *}" != "$expected" ]; then
  echo 'the archive has arrived with another checksum' >&2
  exit 1
fi

rm -rf "$@"
if [ "$force_load" = true ]; then touch "$folder/force_load"; fi
sync -f "$folder"
