{{- include "mqctl-rabbitmq.checks" . }}
apiVersion: v1
kind: ConfigMap
{{ include "mqctl-rabbitmq.metadata" (list . "-config" dict) }}
data:
  brokers: {{ include "mqctl-rabbitmq.config.brokers" . | quote }}
  {{- range list "start-gate.sh" "peer-check.sh" "peer-check.erl" "start-broker.sh" "stale-start.erl" "await-dns.sh" "pre-stop.sh" "pre-stop.erl" }}
  {{ . }}: |
    {{- $.Files.Get (printf "files/%s" .) | trimSuffix "\n" | nindent 4 }}
  {{- end }}
