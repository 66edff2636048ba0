{{/* The names and labels of the StatefulSet, its pods and its volume claims. */}}

{{- define "mqctl-rabbitmq.statefulSet" -}}
{{ .Release.Name }}
{{- end }}

{{- define "mqctl-rabbitmq.claimTemplate" -}}
data
{{- end }}

{{- define "mqctl-rabbitmq.domain" -}}
{{ .Release.Name }}-headless.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "mqctl-rabbitmq.selector" -}}
app.kubernetes.io/name: rabbitmq
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{/* Labels that never change: those of pods (a change restarts them) and volume claims (immutable). */}}
{{- define "mqctl-rabbitmq.stableLabels" -}}
{{ include "mqctl-rabbitmq.selector" . }}
app.kubernetes.io/component: broker
{{- end }}

{{/* Refuses values that this workload cannot apply. */}}
{{- define "mqctl-rabbitmq.checks.workload" -}}
{{- if .Values.rabbitmqCluster -}}
{{- fail "rabbitmqCluster is only for `chart: operator`: remove it" -}}
{{- end -}}
{{- end }}
