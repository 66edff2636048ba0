#!/bin/bash
# The entry point for charts that expect the folders and the environment variables of Bitnami's image. It is written from what their
# StatefulSets ask for; nothing is copied from that image. The broker is Debian's.
set -eu

BROKER_HOME=/opt/bitnami/rabbitmq
CONFIG_FOLDER=$BROKER_HOME/etc/rabbitmq
CONFIG_FILE=$CONFIG_FOLDER/rabbitmq.conf

say() {
  printf '%s ==> %s\n' "$(date +%T.%3N)" "$*"
}

is_yes() { # VALUE
  [[ $1 == yes || $1 == true || $1 == 1 ]]
}

read_secret() { # VARIABLE : a chart passes a secret either in it or in the file that VARIABLE_FILE names
  local variable=$1
  local file_variable=${variable}_FILE

  if [ -n "${!file_variable:-}" ]; then
    cat "${!file_variable}"
  else
    printf %s "${!variable:-}"
  fi
}

write_cookie() { # COOKIE
  local cookie=$1
  local file=$HOME/.erlang.cookie

  if [ -n "$cookie" ] && [ ! -f "$file" ]; then
    (
      umask 077 # Erlang refuses a cookie that others can read
      printf %s "$cookie" >"$file"
    )
  fi
}

set_node_and_data_folder() {
  export RABBITMQ_NODENAME=${RABBITMQ_NODE_NAME:-${RABBITMQ_NODENAME:-rabbit@localhost}}
  export RABBITMQ_MNESIA_DIR=${RABBITMQ_MNESIA_DIR:-/bitnami/rabbitmq/mnesia/$RABBITMQ_NODENAME}
  RABBITMQ_MNESIA_BASE=$(dirname "$RABBITMQ_MNESIA_DIR")
  export RABBITMQ_MNESIA_BASE
  mkdir -p "$RABBITMQ_MNESIA_BASE"

  # Probes and `kubectl exec` do not inherit these variables, so rabbitmqctl has to find them in a file.
  {
    echo "NODENAME=$RABBITMQ_NODENAME"
    echo "MNESIA_BASE=$RABBITMQ_MNESIA_BASE"
    echo "MNESIA_DIR=$RABBITMQ_MNESIA_DIR"
    echo "USE_LONGNAME=${RABBITMQ_USE_LONGNAME:-false}"
  } >"$CONFIG_FOLDER/rabbitmq-env.conf"
}

# What a chart mounts is read-only, and lines have to be added to it.
copy_mounted_configuration() {
  local file

  : >"$CONFIG_FILE" # the folder can outlive the container, and with it the lines of the last start

  for file in /bitnami/rabbitmq/conf/* "$BROKER_HOME"/conf/*; do
    [ -f "$file" ] || continue
    cp --dereference "$file" "$CONFIG_FOLDER/" || continue
    chmod u+w "$CONFIG_FOLDER/$(basename "$file")"
  done
}

set_default_user() { # USER PASSWORD : they replace those of the chart's configuration
  local user=$1
  local password=$2

  sed -i -E '/^[[:space:]]*default_(user|pass)[[:space:]]*=/d' "$CONFIG_FILE"
  printf '\ndefault_user = %s\ndefault_pass = %s\n' "$user" "$password" >>"$CONFIG_FILE"
}

set_definitions_file() {
  if [ "${RABBITMQ_LOAD_DEFINITIONS:-no}" = yes ] && ! grep -q '^load_definitions' "$CONFIG_FILE"; then
    echo "load_definitions = $RABBITMQ_DEFINITIONS_FILE" >>"$CONFIG_FILE"
  fi
}

# A chart may ask for a plugin that Debian's package lacks, and the broker should start all the same.
enable_plugins() {
  local wanted=${RABBITMQ_PLUGINS:-rabbitmq_management}
  local available=
  local plugin

  for plugin in ${wanted//,/ }; do
    if compgen -G "$BROKER_HOME/plugins/$plugin-*" >/dev/null; then
      available+=${available:+,}$plugin
    else
      say "no plugin $plugin here, left out"
    fi
  done

  if [ ! -f "$CONFIG_FOLDER/enabled_plugins" ]; then
    echo "[$available]." >"$CONFIG_FOLDER/enabled_plugins"
  fi
}

force_boot() {
  local status=0

  say "forcing boot"
  rabbitmqctl force_boot || status=$?
  say "rabbitmqctl force_boot: exit $status"
}

# default_pass counts only at the first start. Later, only a running broker can change the password.
update_password_once_started() { # USER PASSWORD
  local user=$1
  local password=$2

  for _ in {1..200}; do
    sleep 3
    rabbitmqctl -q await_startup --timeout 5 >/dev/null 2>&1 || continue
    if rabbitmqctl -q change_password "$user" "$password"; then
      say "password of $user updated"
      return
    fi
  done
}

start_broker() {
  local user=${RABBITMQ_USERNAME:-user}
  local cookie password
  cookie=$(read_secret RABBITMQ_ERL_COOKIE)
  password=$(read_secret RABBITMQ_PASSWORD)

  mkdir -p "$CONFIG_FOLDER" "$HOME"
  write_cookie "$cookie"
  set_node_and_data_folder
  copy_mounted_configuration
  set_default_user "$user" "$password"
  set_definitions_file
  enable_plugins

  # The hard limit of the node may be lower, and that is enough for a test.
  ulimit -n "${RABBITMQ_ULIMIT_NOFILES:-65536}" 2>/dev/null || true

  if [ -d "$RABBITMQ_MNESIA_DIR" ]; then
    say "data found in $RABBITMQ_MNESIA_DIR"
    if is_yes "${RABBITMQ_FORCE_BOOT:-no}"; then
      force_boot
    fi
    if is_yes "${RABBITMQ_UPDATE_PASSWORD:-no}"; then
      update_password_once_started "$user" "$password" &
    fi
  else
    say "no data yet in $RABBITMQ_MNESIA_DIR"
  fi

  say "starting $RABBITMQ_NODENAME"
  exec rabbitmq-server
}

case ${1:-rabbitmq-server} in
  rabbitmq-server | /opt/bitnami/scripts/rabbitmq/run.sh) start_broker ;;
  *) exec "$@" ;;
esac
