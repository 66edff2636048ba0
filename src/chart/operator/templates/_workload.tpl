{{/* The names and labels that the operator gives the StatefulSet, its pods and its volume claims.
Source: rabbitmq/cluster-operator 2.20.0, internal/resource. */}}

{{- define "mqctl-rabbitmq.statefulSet" -}}
{{ .Release.Name }}-server
{{- end }}

{{- define "mqctl-rabbitmq.claimTemplate" -}}
persistence
{{- end }}

{{- define "mqctl-rabbitmq.domain" -}}
{{ .Release.Name }}-nodes.{{ .Release.Namespace }}
{{- end }}

{{- define "mqctl-rabbitmq.selector" -}}
app.kubernetes.io/name: {{ .Release.Name | quote }}
app.kubernetes.io/part-of: rabbitmq
{{- end }}

{{- define "mqctl-rabbitmq.stableLabels" -}}
{{ include "mqctl-rabbitmq.selector" . }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* Refuses values that the operator cannot apply. */}}
{{- define "mqctl-rabbitmq.checks.workload" -}}
{{- if gt (len .Release.Name) 45 -}}
{{- fail (printf "release name `%s` is too long: the operator adds `-server`, so it can have 45 characters" .Release.Name) -}}
{{- end -}}
{{- if .Values.serviceAccount.annotations -}}
{{- fail "serviceAccount.annotations: the operator creates the ServiceAccount; use rabbitmqCluster.metadata.annotations" -}}
{{- end -}}
{{- if ne (toJson .Values.storage.accessModes) `["ReadWriteOnce"]` -}}
{{- fail "storage.accessModes: the operator creates ReadWriteOnce volumes; remove this value" -}}
{{- end -}}
{{- range $key, $_ := (.Values.rabbitmqCluster).spec -}}
{{- if has $key (list "replicas" "image" "persistence" "secretBackend" "tls" "resources") -}}
{{- fail (printf "rabbitmqCluster.spec.%s comes from the other fields of the profile: remove it" $key) -}}
{{- end -}}
{{- end -}}
{{- end }}
