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

{{/* Non-empty if node names omit the namespace, so that a backup can be restored in any namespace. The pods' DNS search path fills
in the rest. The choice is recorded on the PVCs, because a renamed broker can't find its data. */}}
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

{{/* Labels that never change, for pods (which would restart) and volume claim templates (which are immutable). */}}
{{- define "mqctl-rabbitmq.stableLabels" -}}
{{ include "mqctl-rabbitmq.selector" . }}
app.kubernetes.io/component: broker
{{- end }}

{{/* Rejects values that this workload doesn't support. */}}
{{- define "mqctl-rabbitmq.checks.workload" -}}
{{- if .Values.rabbitmqCluster -}}
{{- fail "rabbitmqCluster is only for `chart: operator`: remove it" -}}
{{- end -}}
{{- end }}
