#!/bin/sh
# start-gate.sh: lets the broker start, or holds it back while its pod is named in ConfigMap RELEASE-hold;
# then lays the credentials where the broker looks for them. Runs in an init container, so that no probe
# sees a pod that is held and a held pod has its volume mounted for evidence.
set -eu
hold=/mqctl/hold/pods          # key `pods` of the ConfigMap, one pod name a line; absent = nobody is held
go=/tmp/go                     # `kubectl exec POD -c start-gate -- touch /tmp/go` opens the gate for this pod
given=/mqctl/credentials       # the Secret, as files
cookie=$HOME/.erlang.cookie
seed=$HOME/default-user.config

# As process 1 a shell ignores SIGTERM unless told: deletion of a held pod would last the whole grace period.
trap 'exit 143' TERM INT

held() { [ ! -e "$go" ] && grep -qxF -- "$MQCTL_POD_NAME" "$hold" 2>/dev/null; }

wait_while_held() {
  echo "start-gate: $MQCTL_POD_NAME is held back: it is named in key \`pods\` of ConfigMap $MQCTL_HOLD"
  echo "start-gate: to release it, remove its line there and annotate the pod (else it takes a minute to be noticed)"
  while held; do sleep 0.5; done
  rm -f "$go"
  echo "start-gate: $MQCTL_POD_NAME is released"
}

refuse_empty() {
  for key in username password erlang-cookie; do
    if [ ! -s "$given/$key" ]; then
      echo "start-gate: the $key in Secret $MQCTL_SECRET is empty" >&2
      exit 1
    fi
  done
}

# Without a line end: some readers of the file take it as part of the cookie. Erlang insists on a file
# that its owner alone can read, and the folder is memory: the cookie is never on the volume.
lay_cookie() {
  rm -f "$cookie"
  (umask 0377 && tr -d '\r\n' <"$given/erlang-cookie" >"$cookie")
}

# A file as an Erlang binary, byte by byte: no character needs quoting.
binary() { printf '<<%s>>' "$(od -An -v -tu1 "$1" | tr -s ' \n' ',' | sed 's/^,//; s/,$//')"; }

# If the pod's first address is IPv6, the names of the nodes may have no IPv4 address, and Erlang looks for IPv4 addresses
# unless it is told otherwise. Streams (osiris) replicate over connections of their own.
# Source: RabbitMQ documentation, Networking, "How to Configure Erlang Networking Over IPv6".
lay_network() {
  case $MQCTL_POD_IP in
    *:*)
      echo '{inet6, true}.' >"$HOME/erl_inetrc"
      cat >"$HOME/erl.args" <<END
-proto_dist inet6_tcp
-kernel inetrc \\"$HOME/erl_inetrc\\"
-osiris replica_ip_address_family inet6
END
      ;;
    *) echo '# The pod has an IPv4 address: Erlang needs no more arguments.' >"$HOME/erl.args" ;;
  esac
}

# /etc/hosts has only the full name of the pod. The broker and the CLI must find the short one without DNS too, which learns
# of a new pod late. Stream clients in other namespaces need the full name.
lay_portable_name() {
  echo "$MQCTL_POD_IP $MQCTL_PORTABLE_HOST" >"$HOME/hosts"
  printf '{hosts_file, "%s"}.\n{lookup, [file, native]}.\n' "$HOME/hosts" >>"$HOME/erl_inetrc"
  grep -q inetrc "$HOME/erl.args" || printf '%s\n' "-kernel inetrc \\\"$HOME/erl_inetrc\\\"" >>"$HOME/erl.args"
  echo "[{rabbitmq_stream, [{advertised_host, <<\"$(hostname -f)\">>}]}]." >"$HOME/stream-host.config"
}

# HTTP listeners accept only IPv4 by default; the other listeners accept both. The address `::` stands for both, but a
# kernel without IPv6 rejects it.
lay_listeners() {
  case ${MQCTL_POD_IPS:-} in
    *:*) for listener in $MQCTL_HTTP_LISTENERS; do echo "$listener.ip = ::"; done >"$HOME/ipv6.conf" ;;
  esac
}

# Not by RABBITMQ_DEFAULT_PASS: a broker given a character beyond Latin-1 there dies and logs the password
# (rabbit_env:default_pass/1, 3.10 to 4.3); not by rabbitmq.conf, where `#` begins a comment.
lay_default_user() {
  rm -f "$seed"
  (umask 0377 && printf '[{rabbit,[{default_user,%s},{default_pass,%s}]}].\n' \
    "$(binary "$given/username")" "$(binary "$given/password")" >"$seed")
}

# This is quorum_queue.wal_max_size_bytes of RabbitMQ 4.3. Older versions don't start with that key in rabbitmq.conf, but they
# ignore it here, so the chart works with any image tag and during an upgrade. rabbitmq.conf overrides this file.
limit_write_ahead_log() {
  echo "[{rabbit, [{quorum_wal_max_size_bytes, $MQCTL_WAL_BYTES}]}]." >"$HOME/wal.config"
}

# Both sides show the certificate and check it against ca.crt. All brokers have the same one, so they look for the name of
# the Service in it, and not for the name of a pod. Source: RabbitMQ documentation, "Securing Cluster (Inter-node) and CLI
# Tool Communication with TLS".
encrypt_distribution() {
  options='{certfile, "/mqctl/tls/tls.crt"}, {keyfile, "/mqctl/tls/tls.key"}, {cacertfile, "/mqctl/tls/ca.crt"}, {verify, verify_peer}'
  server="[$options, {fail_if_no_peer_cert, true}]"
  client="[$options, {server_name_indication, \"$MQCTL_TLS_PEER_NAME\"}]"
  # Stream replication replaces server_name_indication with the name of the pod.
  name_check="{customize_hostname_check, [{match_fun, fun(_, Name) -> Name =:= {dNSName, \"$MQCTL_TLS_PEER_NAME\"} end}]}"
  echo "[{server, $server}, {client, [$name_check | $client]}]." >"$HOME/distribution.config"
  # The CLI tools run this first. Later they search their archives for each module, and with little CPU the handshake times out.
  cat >"$HOME/load-tls.erl" <<END
[begin application:load(App), {ok, Modules} = application:get_key(App, modules), lists:foreach(fun code:ensure_loaded/1, Modules) end
 || App <- [crypto, public_key, ssl]].
END
  if grep -q inet6_tcp "$HOME/erl.args"; then
    sed -i s/inet6_tcp/inet6_tls/ "$HOME/erl.args"
    encrypt_ipv6_streams "$server" "$client" "$name_check"
  else
    echo '-proto_dist inet_tls' >>"$HOME/erl.args"
  fi
}

# Streams copy the options of inet_tls, but with inet6_tls they would replicate without TLS. The check of the name is a
# function, which a .config file cannot contain.
encrypt_ipv6_streams() { # SERVER_OPTIONS CLIENT_OPTIONS NAME_CHECK
  cat >"$HOME/streams.config" <<END
[{osiris, [{replication_transport, ssl}, {replication_server_ssl_options, $1}, {replication_client_ssl_options, $2}]}].
END
  cat >"$HOME/streams.erl" <<END
application:set_env(osiris, replication_client_ssl_options, [$3 | $2], [{persistent, true}]).
END
  echo "-config $HOME/streams -run file eval $HOME/streams.erl" >>"$HOME/erl.args"
}

if held; then wait_while_held; fi
refuse_empty
lay_cookie
lay_network
if [ -n "${MQCTL_PORTABLE_HOST:-}" ]; then lay_portable_name; fi
lay_listeners
lay_default_user
if [ -n "${MQCTL_WAL_BYTES:-}" ]; then limit_write_ahead_log; fi
if [ -n "${MQCTL_TLS_PEER_NAME:-}" ]; then encrypt_distribution; fi

# The status of the pod then shows the DNS domain of the cluster, also if the broker cannot start with the one in its name.
if [ -w /dev/termination-log ]; then grep '^search ' /etc/resolv.conf >/dev/termination-log || true; fi
