{{/* All objects are called RELEASE or RELEASE-something: no chart name in between. */}}

{{/* Labels of the release's own objects. A tag may hold a digest, which a label value cannot. */}}
{{- define "mqctl-rabbitmq.labels" -}}
{{ include "mqctl-rabbitmq.stableLabels" . }}
app.kubernetes.io/version: {{ regexReplaceAll "@.*$" .Values.image.tag "" | trunc 63 | trimAll "-_." | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version | replace "+" "_" }}
{{- end }}

{{- define "mqctl-rabbitmq.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag }}
{{- end }}
