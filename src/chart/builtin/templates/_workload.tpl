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

{{/* Not empty if the node names lack the namespace, so that a backup runs in any namespace. The search path of the pods
completes them. The claims record the choice, because a broker with another name does not find its data. */}}
{{- define "mqctl-rabbitmq.hasPortableNames" -}}
{{- $names := .Values.nodeNames | default "portable" -}}
{{- if not .Values.nodeNames -}}
{{- with lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-0" .Release.Name) -}}
{{- $names = dig "metadata" "annotations" "mqctl/node-names" "full" . -}}
{{- end -}}
{{- end -}}
{{- if eq $names "portable" }}true{{ end -}}
{{- end }}

{{- define "mqctl-rabbitmq.nodeDomain" -}}
{{- if include "mqctl-rabbitmq.hasPortableNames" . -}}
{{ .Release.Name }}-headless
{{- else -}}
{{ include "mqctl-rabbitmq.domain" . }}
{{- end -}}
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
