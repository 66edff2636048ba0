# shellcheck shell=sh
# unpack.sh SHA256 FOLDER FORCE_LOAD HELD_VHOSTS [STALE_FOLDER...]
# Replaces the data of a broker with the archive on standard input, whose paths start at the root.
set -eu
expected=$1 folder=$2 force_load=$3 held_vhosts=$4
shift 4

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

# With this marker, a virtual host doesn't start until mqctl releases it: see mqctl_holds.erl.
for vhost in $held_vhosts; do
  marker=$folder/msg_stores/vhosts/$vhost/.vhost
  rm -rf "$marker"
  mkdir -p "$marker"
done
sync -f "$folder"
