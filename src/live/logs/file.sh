# shellcheck shell=sh disable=SC2154
# Prints the broker's log file, or nothing if there is none.
#
# mqctl prepends these definitions:
#   named   the file that the broker's banner names, or empty
#   lines   how many lines to print, as `tail -n` takes it
for file in "$named" "${RABBITMQ_LOGS:-}" "${RABBITMQ_LOG_BASE:-/var/log/rabbitmq}"/*@*.log /opt/bitnami/rabbitmq/var/log/rabbitmq/*@*.log; do
  case $file in *_upgrade.log) continue ;; /*) ;; *) continue ;; esac
  if [ -f "$file" ]; then exec tail -n "$lines" "$file"; fi
done
