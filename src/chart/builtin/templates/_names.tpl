{{/* The name of the client Service and most other objects. Apart from the headless Service, objects with a suffix are always named
RELEASE-something. */}}
{{- define "mqctl-rabbitmq.fullname" -}}
{{ .Values.fullnameOverride | default .Release.Name }}
{{- end }}

{{/* Labels for the release's objects. An image tag can include a digest, which isn't valid in a label value. */}}
{{- define "mqctl-rabbitmq.labels" -}}
{{ include "mqctl-rabbitmq.stableLabels" . }}
app.kubernetes.io/version: {{ regexReplaceAll "@.*$" .Values.image.tag "" | trunc 63 | trimAll "-_." | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version | replace "+" "_" }}
{{- end }}

{{- define "mqctl-rabbitmq.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag }}
{{- end }}
