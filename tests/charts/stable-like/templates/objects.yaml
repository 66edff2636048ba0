apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "rabbitmq.fullname" . }}-config
  labels: {{- include "rabbitmq.labels" . | nindent 4 }}
data:
  rabbitmq.conf: |
    {{- include "rabbitmq.conf" . | nindent 4 }}
  {{- with .Values.rabbitmq.advancedConfiguration }}
  advanced.config: {{ . | quote }}
  {{- end }}
  enabled_plugins: "[{{ print "rabbitmq_management rabbitmq_peer_discovery_k8s " .Values.rabbitmq.extraPlugins | trim | replace " " "," }}]."
---
{{- with .Values.podDisruptionBudget }}
apiVersion: policy/v1beta1
kind: PodDisruptionBudget
metadata:
  name: {{ include "rabbitmq.fullname" $ }}
  labels: {{- include "rabbitmq.labels" $ | nindent 4 }}
spec:
  {{- toYaml . | nindent 2 }}
  selector:
    matchLabels: {{- include "rabbitmq.selector" $ | nindent 6 }}
---
{{- end }}
{{- if .Values.rbacEnabled }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "rabbitmq.fullname" . }}
  labels: {{- include "rabbitmq.labels" . | nindent 4 }}
---
{{- end }}
{{- if not (and .Values.rabbitmq.existingPasswordSecret .Values.rabbitmq.existingErlangSecret) }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "rabbitmq.fullname" . }}
  labels: {{- include "rabbitmq.labels" . | nindent 4 }}
type: Opaque
data:
  rabbitmq-password: {{ default (randAlphaNum 10) .Values.rabbitmq.password | b64enc | quote }}
  rabbitmq-erlang-cookie: {{ default (randAlphaNum 32) .Values.rabbitmq.erlangCookie | b64enc | quote }}
---
{{- end }}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "rabbitmq.fullname" . }}
  labels: {{- include "rabbitmq.labels" . | nindent 4 }}
spec:
  type: {{ .Values.service.type }}
  {{- with .Values.service.loadBalancerIP }}
  loadBalancerIP: {{ . }}
  {{- end }}
  {{- with .Values.service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector: {{- include "rabbitmq.selector" . | nindent 4 }}
  ports:
    - {name: epmd, port: 4369, targetPort: epmd}
    - {name: amqp, port: 5672, targetPort: amqp{{ with .Values.service.nodePort }}, nodePort: {{ . }}{{ end }}}
    - {name: dist, port: 25672, targetPort: dist}
    - {name: stats, port: 15672, targetPort: stats}
---
# Pods that are not ready have no name here: the family never published them.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "rabbitmq.fullname" . }}-headless
  labels: {{- include "rabbitmq.labels" . | nindent 4 }}
spec:
  clusterIP: None
  selector: {{- include "rabbitmq.selector" . | nindent 4 }}
  ports:
    - {name: epmd, port: 4369, targetPort: epmd}
    - {name: amqp, port: 5672, targetPort: amqp}
    - {name: dist, port: 25672, targetPort: dist}
    - {name: stats, port: 15672, targetPort: stats}
