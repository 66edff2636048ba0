apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "rabbitmq.fullname" . }}-scripts
  labels: {{- include "rabbitmq.labels" . | nindent 4 }}
data:
  # The cookie is laid on the volume once: another one never takes its place.
  init.sh: |
    set -e
    cp /temp/rabbitmq/* /temp/plugins/* /etc/rabbitmq
    cookie=/var/lib/rabbitmq/.erlang.cookie
    [ -f "$cookie" ] || printf '%s' "$ERLANG_COOKIE" >"$cookie"
    chmod 600 "$cookie"
  # Beside the server, which may be up, or may have no data yet.
  startup.sh: |
    {{- if .Values.clustering.forceBoot }}
    echo 'Forcing boot of cluster instance' >/proc/1/fd/1
    rabbitmqctl force_boot
    {{- end }}
    true
  # As long as it takes until no queue loses its majority by it, with a limit.
  shutdown.sh: |
    if rabbitmqctl cluster_status >/dev/null; then
      timeout {{ sub .Values.terminationGracePeriodSeconds 10 }} bash -c '
        until rabbitmq-diagnostics -q check_if_node_is_quorum_critical && rabbitmq-diagnostics -q check_if_node_is_mirror_sync_critical
        do sleep 1; done' || true
    fi
    rabbitmqctl stop_app || true
    sleep 5
