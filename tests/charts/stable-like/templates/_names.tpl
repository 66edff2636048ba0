{{- define "rabbitmq.name" -}}
{{ default .Chart.Name .Values.nameOverride | trunc 63 | trimSuffix "-" }}
{{- end }}

{{- define "rabbitmq.fullname" -}}
{{- $name := default .Chart.Name .Values.nameOverride -}}
{{- $full := contains $name .Release.Name | ternary .Release.Name (printf "%s-%s" .Release.Name $name) -}}
{{ default $full .Values.fullnameOverride | trunc 63 | trimSuffix "-" }}
{{- end }}

{{- define "rabbitmq.selector" -}}
app: {{ include "rabbitmq.name" . }}
release: {{ .Release.Name }}
{{- end }}

{{- define "rabbitmq.labels" -}}
{{ include "rabbitmq.selector" . }}
chart: {{ .Chart.Name }}-{{ .Chart.Version }}
heritage: {{ .Release.Service }}
{{- end }}

{{/* The start command replaces the placeholder with the password. */}}
{{- define "rabbitmq.conf" -}}
default_user = {{ .Values.rabbitmq.username }}
default_pass = CHANGEME
loopback_users.guest = false
queue_master_locator = min-masters
cluster_partition_handling = autoheal
cluster_formation.peer_discovery_backend = rabbit_peer_discovery_k8s
cluster_formation.k8s.host = kubernetes.default.svc.{{ .Values.rabbitmq.clustering.k8s_domain }}
cluster_formation.node_cleanup.only_log_warning = true
cluster_formation.node_cleanup.interval = 10
{{ .Values.rabbitmq.extraConfiguration }}
{{- if .Values.rabbitmq.tls.enabled }}
listeners.ssl.default = 5671
{{- end }}
{{- end }}

{{/* The management API is asked with the password, as the family does it: a node that waits for its peers has none. */}}
{{- define "rabbitmq.check" -}}
- timeout
- -k
- "1"
- "15"
- bash
- -ec
- |
  exec 3<>/dev/tcp/127.0.0.1/15672
  printf 'GET /api/healthchecks/node HTTP/1.0\r\nAuthorization: Basic %s\r\n\r\n' \
    "$(printf '%s:%s' {{ .Values.rabbitmq.username | squote }} "$RABBITMQ_PASSWORD" | base64 -w 0)" >&3
  grep -q '"status":"ok"' <&3
{{- end }}
