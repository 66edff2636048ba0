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
{{ include "rabbitmq.fullname" . }}-headless.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "rabbitmq.formation" -}}
cluster_name = {{ include "rabbitmq.fullname" . }}-cluster
cluster_formation.peer_discovery_backend = rabbit_peer_discovery_k8s
cluster_formation.k8s.host = kubernetes.default.svc.{{ .Values.clusterDomain }}
cluster_formation.k8s.service_name = {{ include "rabbitmq.fullname" . }}-headless
cluster_formation.k8s.address_type = {{ .Values.peerDiscoveryK8sPlugin.addressType }}
cluster_formation.k8s.hostname_suffix = .{{ include "rabbitmq.domain" . }}
{{- end }}

{{- define "rabbitmq.image" -}}
{{ printf "%s/%s:%s" (default .Values.image.registry .Values.global.imageRegistry) .Values.image.repository .Values.image.tag }}
{{- end }}

{{- define "rabbitmq.secret" -}}
{{ default (include "rabbitmq.fullname" .) .Values.auth.existingSecret }}
{{- end }}

{{- define "rabbitmq.check" -}}
exec: {command: [rabbitmq-diagnostics, -q, check_running]}
{{- end }}
