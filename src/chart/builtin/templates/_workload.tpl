{{/* The names and labels of the StatefulSet, its pods and its volume claims. */}}

{{- define "mqctl-rabbitmq.statefulSet" -}}
{{ include "mqctl-rabbitmq.fullname" . }}
{{- end }}

{{- define "mqctl-rabbitmq.claimTemplate" -}}
data
{{- end }}

{{- define "mqctl-rabbitmq.domain" -}}
{{ include "mqctl-rabbitmq.fullname" . }}-headless.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* Non-empty if node names omit the namespace, so that a backup can be restored in any namespace. The pods' DNS search path fills
in the rest. The choice is recorded on the PVCs, because a renamed broker can't find its data. */}}
{{- define "mqctl-rabbitmq.hasPortableNames" -}}
{{- $names := .Values.nodeNames | default "portable" -}}
{{- if not .Values.nodeNames -}}
{{- with lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-0" (include "mqctl-rabbitmq.statefulSet" .)) -}}
{{- $names = dig "metadata" "annotations" "mqctl/node-names" "full" . -}}
{{- end -}}
{{- end -}}
{{- if eq $names "portable" }}true{{ end -}}
{{- end }}

{{- define "mqctl-rabbitmq.nodeDomain" -}}
{{- if include "mqctl-rabbitmq.hasPortableNames" . -}}
{{ include "mqctl-rabbitmq.fullname" . }}-headless
{{- else -}}
{{ include "mqctl-rabbitmq.domain" . }}
{{- end -}}
{{- end }}

{{- define "mqctl-rabbitmq.selector" -}}
{{- with .Values.selectorLabels -}}
{{ toYaml . }}
{{- else -}}
app.kubernetes.io/name: rabbitmq
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}
{{- end }}

{{/* Labels that never change, for pods (which would restart) and volume claim templates (which are immutable). */}}
{{- define "mqctl-rabbitmq.stableLabels" -}}
{{ include "mqctl-rabbitmq.selector" . }}
{{- if not .Values.selectorLabels }}
app.kubernetes.io/component: broker
{{- end }}
{{- end }}

{{/* Rejects values that this workload doesn't support. */}}
{{- define "mqctl-rabbitmq.checks.workload" -}}
{{- if .Values.rabbitmqCluster -}}
{{- fail "rabbitmqCluster is only for `chart: operator`: remove it" -}}
{{- end -}}
{{- with .Values.selectorLabels -}}
{{- if not (has $.Release.Name (values .)) -}}
{{- fail (printf "selectorLabels could match another release's pods: add a label with the value `%s`" $.Release.Name) -}}
{{- end -}}
{{- range $key, $_ := pick . "app.kubernetes.io/managed-by" "app.kubernetes.io/version" "helm.sh/chart" -}}
{{- fail (printf "selectorLabels: `%s` is set by the chart: remove it" $key) -}}
{{- end -}}
{{- end -}}
{{- range $key, $value := dict "type" "service.type" "ports" "service.ports" "ipFamilyPolicy" "service.ipFamilyPolicy" "selector" "selectorLabels" -}}
{{- if hasKey ($.Values.service.spec | default dict) $key -}}
{{- fail (printf "service.spec.%s is set by the chart: use %s" $key $value) -}}
{{- end -}}
{{- end -}}
{{- if and .Values.serviceAccount.name .Values.serviceAccount.annotations -}}
{{- fail "serviceAccount.annotations has no effect with serviceAccount.name: annotate the existing account instead" -}}
{{- end -}}
{{- end }}
