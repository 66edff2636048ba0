# shellcheck shell=sh disable=SC2154
# Moves all files of one broker into a new folder on the same volume, so that it starts without data.
# mqctl defines `base`, the folder of the brokers' folders, and `pod` before this script.
set -eu

# No broker has ever started on a blank volume, so the folder is missing and there is nothing to move.
# But if the broker's files are somewhere else, `base` is wrong, and `cd` must fail.
if [ ! -d "$base" ]; then
  elsewhere=$(find "$(dirname "$base")" -name lost+found -prune -o -name "*@$pod*" -print)
  [ -n "$elsewhere" ] || exit 0
fi
cd "$base"

number=1
while [ -e "mqctl-copy-of-$pod.$number" ]; do number=$((number + 1)); done
copy=mqctl-copy-of-$pod.$number
mkdir "$copy"

for path in *"@$pod" *"@$pod".* *"@$pod"-*; do
  case $path in mqctl-*) continue ;; esac
  if [ -e "$path" ]; then mv "$path" "$copy/"; fi
done
