# shellcheck shell=sh
# Usage: unpack.sh SHA256 DIRECTORY FORCE_LOAD RESET_COUNTDOWNS HELD_VHOSTS [STALE_DIRECTORY...]
# Replaces a broker's data with the archive on stdin. Paths in the archive are relative to /.
set -eu
expected=$1 folder=$2 force_load=$3 reset_countdowns=$4 held_vhosts=$5
shift 5

mkdir -p "$folder"
find "$folder" -mindepth 1 -maxdepth 1 ! -name lost+found -exec rm -rf {} +

# tar doesn't notice input that's truncated between two files, and it leaves the trailing padding unread.
actual=$({ { tee /dev/fd/3 | sha256sum >&4; } 3>&1 | { tar -C / -xf - && cat >/dev/null; }; } 4>&1)
if [ "${actual%% *}" != "$expected" ]; then
  echo 'the archive was damaged in transit: its checksum does not match' >&2
  exit 1
fi

rm -rf "$@"

# If a broker's directory is at the top of the volume, the archive has a survivor's fence, which would keep the new brokers out.
rm -f "$folder/mqctl-fence"

if [ "$force_load" = true ]; then touch "$folder/force_load"; fi

# Without this record, classic queues recover as they do after a crash, and their `expires` starts over. See expiring.rs.
if [ "$reset_countdowns" = true ]; then rm -f "$folder"/msg_stores/vhosts/*/recovery.dets; fi

# This marker keeps a virtual host from starting until mqctl releases it. See mqctl_holds.erl.
# The archive may contain the markers that the backup set. RabbitMQ rewrites its own file of that name on every boot.
rm -rf "$folder"/msg_stores/vhosts/*/.vhost
for vhost in $held_vhosts; do
  mkdir -p "$folder/msg_stores/vhosts/$vhost/.vhost"
done
sync -f "$folder"
