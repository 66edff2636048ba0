# shellcheck shell=sh disable=SC2154
# Moves all of a broker's files into a new directory on the same volume, so that it starts empty. mqctl prepends `base` (the parent of the
# data directories) and `pod` to this script.
set -eu

# On a blank volume, the directory doesn't exist yet and there is nothing to move. But if the broker's files are somewhere else, `base` is
# wrong and `cd` must fail.
if [ ! -d "$base" ]; then
  elsewhere=$(find "$(dirname "$base")" -name lost+found -prune -o -name "*@$pod*" -print)
  [ -n "$elsewhere" ] || exit 0
fi
cd "$base"

number=1
while [ -e "mqctl-copy-of-$pod.$number" ]; do number=$((number + 1)); done
copy=mqctl-copy-of-$pod.$number
mkdir "$copy"

# This broker may have survived an earlier recovery, and would keep out the brokers that it's about to join.
rm -f mqctl-fence

for path in *"@$pod" *"@$pod".* *"@$pod"-*; do
  case $path in mqctl-*) continue ;; esac
  if [ -e "$path" ]; then mv "$path" "$copy/"; fi
done
