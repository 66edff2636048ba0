#!/bin/sh
# Usage: pre-stop.sh LIMIT
# Waits up to LIMIT seconds until this broker can stop without any queue losing its majority.
# Always succeeds, because a failed hook only adds an event and doesn't keep the pod from stopping.
set -u
limit=$1

# A broker at the start gate isn't running. Removing this file keeps it that way; see start-broker.sh.
if rm /tmp/gate 2>/dev/null; then exit 0; fi

# A SIGTERM in the container's first few seconds gets lost: the server script hasn't set its trap yet, and then the Erlang VM drops the
# signal until its signal server is up. The broker would boot and keep running until the grace period expires. Wait for the Erlang
# distribution port (25672, hex 6448), which opens after both.
tries=0
until grep -qs ':6448 [0-9A-F]*:0000 0A ' /proc/net/tcp /proc/net/tcp6 || [ "$tries" -ge 300 ]; do
  tries=$((tries + 1))
  sleep 0.2
done

# There's nothing to wait for during an orderly shutdown of the whole cluster.
if [ "$(cat /mqctl/pod/stopping 2>/dev/null)" = true ]; then exit 0; fi

# Enforce the timeout inside the container, because a hung CLI would outlive the kubelet's timeout.
timeout -k 2 "$((limit + 10))" rabbitmqctl eval "Limit = $limit, $(sed '1,/^run(/d' /mqctl/scripts/pre-stop.erl)" >/dev/null 2>&1
exit 0
