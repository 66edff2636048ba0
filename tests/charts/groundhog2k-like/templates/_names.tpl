{{- define "rabbitmq.name" -}}
{{ default .Chart.Name .Values.nameOverride | trunc 63 | trimSuffix "-" }}
{{- end }}

{{- define "rabbitmq.fullname" -}}
{{- $name := default .Chart.Name .Values.nameOverride -}}
{{- $full := contains $name .Release.Name | ternary .Release.Name (printf "%s-%s" .Release.Name $name) -}}
{{ default $full .Values.fullnameOverride | trunc 63 | trimSuffix "-" }}
{{- end }}

{{- define "rabbitmq.selector" -}}
app.kubernetes.io/name: {{ include "rabbitmq.name" . }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "rabbitmq.labels" -}}
{{ include "rabbitmq.selector" . }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{- define "rabbitmq.domain" -}}
{{ include "rabbitmq.fullname" . }}-internal.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "rabbitmq.formation" -}}
cluster_formation.peer_discovery_backend = rabbit_peer_discovery_k8s
cluster_formation.k8s.host = kubernetes.default.svc.{{ .Values.clusterDomain }}
cluster_formation.k8s.service_name = {{ include "rabbitmq.fullname" . }}-internal
cluster_formation.k8s.address_type = {{ .Values.k8sPeerDiscoveryPlugin.addressType }}
cluster_formation.k8s.hostname_suffix = .{{ include "rabbitmq.domain" . }}
{{- end }}

{{/* One of the three that are asked for, from the Secret. Argument: list ROOT KEY VARIABLE. */}}
{{- define "rabbitmq.credential" -}}
{{- $wished := index (first .).Values.authentication (index . 1) | default dict -}}
{{- $secret := (first .).Values.authentication.existingSecret -}}
{{- if and $secret $wished.secretKey -}}
- {name: {{ index . 2 }}, valueFrom: {secretKeyRef: {name: {{ $secret }}, key: {{ $wished.secretKey }}}}}
{{- else if and (not $secret) $wished.value (eq (index . 1) "erlangCookie") -}}
- {name: {{ index . 2 }}, value: {{ $wished.value | quote }}}
{{- end -}}
{{- end }}

{{/* Without a Secret user and password stand in the ConfigMap, in clear. */}}
{{- define "rabbitmq.login" -}}
{{- with .Values.authentication -}}
{{- if not .existingSecret -}}
{{- with .user }}{{ with .value }}default_user = {{ . }}{{ end }}{{ end }}
{{ with .password }}{{ with .value }}default_pass = {{ . }}{{ end }}{{ end }}
{{- end -}}
{{- end -}}
{{- end }}

{{/* This replaces the image's configuration, so the broker logs to a file. */}}
{{- define "rabbitmq.conf" -}}
listeners.tcp.default = 5672
management.tcp.port = 15672
loopback_users.guest = false
{{ include "rabbitmq.login" . }}
{{- if .Values.k8sPeerDiscoveryPlugin.enabled }}
{{ include "rabbitmq.formation" . }}
{{- end }}
{{ .Values.customConfig }}
{{- if .Values.options.ssl.enabled }}
listeners.ssl.default = 5671
{{- end }}
{{- end }}

{{- define "rabbitmq.plugins" -}}
{{- $discovery := .Values.k8sPeerDiscoveryPlugin.enabled | ternary (list "rabbitmq_peer_discovery_k8s") list -}}
[{{ join "," (concat (list "rabbitmq_management") $discovery .Values.plugins) }}].
{{- end }}

{{- define "rabbitmq.check" -}}
exec: {command: [rabbitmq-diagnostics, -q, check_running]}
{{- end }}
