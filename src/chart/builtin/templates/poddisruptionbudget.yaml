{{- if .Values.podDisruptionBudget.enabled }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "mqctl-rabbitmq.fullname" . }}
  labels:
    {{- include "mqctl-rabbitmq.labels" . | nindent 4 }}
spec:
  maxUnavailable: {{ .Values.podDisruptionBudget.maxUnavailable }}
  {{- if semverCompare ">=1.27.0-0" .Capabilities.KubeVersion.Version }}
  # A broker that is waiting for its peers isn't serving clients, so it shouldn't block a node drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  {{- end }}
  selector:
    matchLabels:
      {{- include "mqctl-rabbitmq.selector" . | nindent 6 }}
{{- end }}
