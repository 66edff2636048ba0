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

{{/* The operator always includes the namespace in node names. */}}
{{- define "mqctl-rabbitmq.hasPortableNames" -}}
{{- "" -}}
{{- end }}

{{- define "mqctl-rabbitmq.nodeDomain" -}}
{{ include "mqctl-rabbitmq.domain" . }}
{{- end }}

{{- define "mqctl-rabbitmq.selector" -}}
app.kubernetes.io/name: {{ .Release.Name | quote }}
app.kubernetes.io/part-of: rabbitmq
{{- end }}

{{- define "mqctl-rabbitmq.stableLabels" -}}
{{ include "mqctl-rabbitmq.selector" . }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* Rejects values that the operator doesn't support. */}}
{{- define "mqctl-rabbitmq.checks.workload" -}}
{{- if gt (len .Release.Name) 45 -}}
{{- fail (printf "release name `%s` is too long: the operator appends `-server`, so the limit is 45 characters" .Release.Name) -}}
{{- end -}}
{{- if .Values.serviceAccount.annotations -}}
{{- fail "serviceAccount.annotations: the operator creates the ServiceAccount; use rabbitmqCluster.metadata.annotations" -}}
{{- end -}}
{{- if ne (toJson .Values.storage.accessModes) `["ReadWriteOnce"]` -}}
{{- fail "storage.accessModes: the operator creates ReadWriteOnce volumes; remove this value" -}}
{{- end -}}
{{- $service := .Values.service -}}
{{- $unsupported := dict
  "fullnameOverride" .Values.fullnameOverride "selectorLabels" .Values.selectorLabels "serviceAccount.name" .Values.serviceAccount.name
  "service.ports" $service.ports "service.labels" $service.labels "service.spec" $service.spec "service.headlessAnnotations" $service.headlessAnnotations
  "storage.mountPath" (ne (include "mqctl-rabbitmq.mountPath" .) "/var/lib/rabbitmq")
  "prometheus.tcp.port" (ne (include "mqctl-rabbitmq.metricsPort" .) "15692") -}}
{{- range $path, $isSet := $unsupported -}}
{{- if $isSet -}}
{{- fail (printf "%s is only for `chart: builtin`: remove it" $path) -}}
{{- end -}}
{{- end -}}
{{- $cluster := .Values.rabbitmqCluster | default dict -}}
{{- if hasKey (dig "metadata" "labels" dict $cluster) "rabbitmq.com/pauseReconciliation" -}}
{{- fail "rabbitmqCluster.metadata.labels: mqctl pauses and resumes the operator itself; remove rabbitmq.com/pauseReconciliation" -}}
{{- end -}}
{{- $reserved := dict
  "spec" (list "replicas" "image" "persistence" "secretBackend" "tls" "resources" "terminationGracePeriodSeconds")
  "spec.rabbitmq" (list "additionalConfig" "additionalPlugins" "advancedConfig")
  "spec.override.statefulSet.spec" (list "replicas" "selector" "serviceName" "volumeClaimTemplates" "podManagementPolicy" "updateStrategy" "persistentVolumeClaimRetentionPolicy") -}}
{{- range $path, $keys := $reserved -}}
{{- $fields := $cluster -}}
{{- range splitList "." $path }}{{ $fields = get $fields . | default dict }}{{ end -}}
{{- range $keys -}}
{{- if hasKey $fields . -}}
{{- fail (printf "rabbitmqCluster.%s.%s is derived from other profile fields, such as `replicas`, `storage`, `configuration` and `plugins`: remove it" $path .) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end }}
