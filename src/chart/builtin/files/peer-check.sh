#!/bin/sh
# Keeps a broker with a blank volume from starting while the cluster still counts it as a member.
# Such a broker has lost its Raft votes and log. Rejoining can crash its peers' metadata store, and RabbitMQ before 4.2.7 then deletes the
# messages in their classic queues. It's safe to start once the cluster has forgotten it.
set -eu
scripts=/mqctl/scripts
base=${RABBITMQ_MNESIA_BASE:-/var/lib/rabbitmq/mnesia}
refused=/tmp/peer-check-refused

# A shell running as PID 1 ignores SIGTERM unless it sets a trap.
trap 'exit 143' TERM INT

# mqctl recognizes the exit code.
refuse() {
  touch "$refused"
  echo "peer-check: the volume of $MQCTL_POD_NAME is blank, but the cluster still counts it as a member; run \`mqctl doctor\`" >&2
  exit 75
}

broker=rabbit@$MQCTL_HOST
if [ -d "$base/$broker" ] && [ -n "$(ls -A "$base/$broker")" ]; then exit 0; fi

# grep exits with 1 if there are no peers. Any other failure must stop the script.
peers=$(grep -vxF -- "$broker" "$scripts/brokers" || [ $? = 1 ])
if [ -z "$peers" ]; then exit 0; fi

# Without +Q, Erlang's port table grows with the open-files limit and can take gigabytes.
# The trap doesn't run while a command is in the foreground.
# shellcheck disable=SC2086 # one argument per peer
ERL_FLAGS="-name peer-check@$MQCTL_HOST -hidden +Q 1024 $MQCTL_ERL_ARGS" escript "$scripts/peer-check.erl" "$broker" $peers &
verdict=0
wait $! || verdict=$?

case $verdict in
  0) echo "peer-check: starting $MQCTL_POD_NAME as a new broker" ;;
  10) refuse ;;
  11)
    # A service mesh can block init container traffic, so unresponsive peers must not hold up a fresh install forever.
    if [ -e "$refused" ]; then refuse; fi
    echo "peer-check: some peers did not respond; starting $MQCTL_POD_NAME as a new broker"
    ;;
  *) exit "$verdict" ;;
esac
