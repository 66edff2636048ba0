# shellcheck shell=sh disable=SC2154
# Stores the fence on a survivor's volume. mqctl prepends `file` (its path), `pods` (the pods to keep out) and `code` (the Erlang
# expressions that do so).
set -eu

# The probe reads the first line.
printf '%%%% %s\n%%%% mqctl keeps these brokers out until "mqctl recover" has replaced them.\n%s\n' "$pods" "$code" >"$file.new"
sync "$file.new" 2>/dev/null || sync
mv "$file.new" "$file"

# A running pod's spec can't change, so this is the only way into its container's next start. The probe checks whether it will work.
if [ -w "${HOME:-}" ] && ! grep -qsF "$file" "$HOME/.erlang"; then
  printf '\nfile:eval("%s").\n' "$file" >>"$HOME/.erlang"
fi
