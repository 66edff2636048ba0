# shellcheck shell=sh
# Starts the server the way the image would, for charts that don't set a command. Setting a container's command discards the image's entry
# point and default arguments, so "$@" holds only the chart's arguments.
vendor=/opt/bitnami/scripts/rabbitmq
if command -v docker-entrypoint.sh >/dev/null; then
  if [ $# = 0 ]; then set -- rabbitmq-server; fi
  exec docker-entrypoint.sh "$@"
fi
if [ -e "$vendor/entrypoint.sh" ]; then
  if [ $# = 0 ]; then set -- "$vendor/run.sh"; fi
  exec "$vendor/entrypoint.sh" "$@"
fi
echo "mqctl: cannot start the server: the chart sets no command, and the image has neither docker-entrypoint.sh nor $vendor/entrypoint.sh; \`mqctl force-boot --method file\` works without them" >&2
exit 1
