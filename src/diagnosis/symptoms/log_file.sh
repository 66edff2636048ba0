# shellcheck shell=sh
# Prints the end of the broker's log file, if it's in one of the usual places.
for file in "${RABBITMQ_LOG_BASE:-/var/log/rabbitmq}"/*@*.log /opt/bitnami/rabbitmq/var/log/rabbitmq/*@*.log; do
  case $file in *_upgrade.log) continue ;; esac
  if [ -f "$file" ]; then
    # The first line may have been cut in the middle of a secret.
    tail -c 50000 "$file" | tail -n +2
    break
  fi
done
