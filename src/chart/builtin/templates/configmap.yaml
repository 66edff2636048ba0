{{- include "mqctl-rabbitmq.checks" . }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-config
  labels:
    {{- include "mqctl-rabbitmq.labels" . | nindent 4 }}
data:
  10-defaults.conf: |
    {{- include "mqctl-rabbitmq.config.defaults" . | nindent 4 }}
  20-cluster.conf: |
    {{- include "mqctl-rabbitmq.config.cluster" . | nindent 4 }}
  90-configuration.conf: {{ printf "%s\n" (.Values.configuration | default "# The `configuration` value is empty.") | quote }}
  {{- with .Values.advancedConfiguration }}
  advanced.config: {{ printf "%s\n" . | quote }}
  {{- end }}
  enabled_plugins: |
    {{ include "mqctl-rabbitmq.config.plugins" . }}
  brokers: {{ include "mqctl-rabbitmq.config.brokers" . | quote }}
  {{- range list "start-gate.sh" "peer-check.sh" "peer-check.erl" "start-broker.sh" "stale-start.erl" "pre-stop.sh" "pre-stop.erl" }}
  {{ . }}: |
    {{- $.Files.Get (printf "files/%s" .) | trimSuffix "\n" | nindent 4 }}
  {{- end }}
