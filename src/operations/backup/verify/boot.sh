# shellcheck shell=sh
# The program of a pod that verifies a backup. It boots the copy when mqctl has written a new cookie and the addresses of
# the other copies. Without plugins, no shovel and no federation link starts. Without listeners, no client connects.
set -eu
cd /tmp
until [ -e start ]; do sleep 0.2; done

echo '[].' >enabled_plugins
printf '%s\n' 'listeners.tcp = none' 'log.console = true' 'log.file = false' >rabbitmq.conf
arguments='+S 1:1 +sbwt none +sbwtdcpu none +sbwtdio none'
if grep -q inet6 erl_inetrc; then
  arguments="$arguments -proto_dist inet6_tcp -osiris replica_ip_address_family inet6"
fi

# Nothing of the image's own configuration counts.
export RABBITMQ_CONF_ENV_FILE=/tmp/none RABBITMQ_CONFIG_FILES=/tmp/none RABBITMQ_ADVANCED_CONFIG_FILE=/tmp/none
export RABBITMQ_CONFIG_FILE=/tmp/rabbitmq.conf RABBITMQ_ENABLED_PLUGINS_FILE=/tmp/enabled_plugins
export RABBITMQ_MNESIA_BASE=/tmp RABBITMQ_LOG_BASE=/tmp RABBITMQ_PID_FILE=/tmp/pid
export RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS="$arguments"
unset RABBITMQ_ENABLED_PLUGINS RABBITMQ_ERLANG_COOKIE
exec rabbitmq-server
