{{- if and .Values.rbac.create .Values.peerDiscoveryK8sPlugin.enabled }}
{{- $name := include "rabbitmq.fullname" . }}
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-peer-discovery
  labels: {{- include "rabbitmq.labels" . | nindent 4 }}
rules:
  - {apiGroups: [""], resources: [endpoints], verbs: [get, list, watch]}
  - {apiGroups: [""], resources: [events], verbs: [create]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-peer-discovery
  labels: {{- include "rabbitmq.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-peer-discovery}
subjects: [{kind: ServiceAccount, name: {{ $name }}}]
{{- end }}
