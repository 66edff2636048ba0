{{- if .Values.rbacEnabled }}
{{- $name := include "rabbitmq.fullname" . }}
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-endpoint-reader
  labels: {{- include "rabbitmq.labels" . | nindent 4 }}
rules:
  - {apiGroups: [""], resources: [endpoints], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-endpoint-reader
  labels: {{- include "rabbitmq.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-endpoint-reader}
subjects: [{kind: ServiceAccount, name: {{ $name }}}]
{{- end }}
