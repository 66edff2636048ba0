{{- $name := include "rabbitmq.fullname" . }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  labels: {{- include "rabbitmq.labels" . | nindent 4 }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-config
  labels: {{- include "rabbitmq.labels" . | nindent 4 }}
data:
  rabbitmq.conf: |
    {{- include "rabbitmq.conf" . | nindent 4 }}
  {{- with .Values.customAdvancedConfig }}
  advanced.config: {{ . | quote }}
  {{- end }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-plugins
  labels: {{- include "rabbitmq.labels" . | nindent 4 }}
data:
  enabled_plugins: {{ include "rabbitmq.plugins" . | quote }}
---
{{- with .Values.podDisruptionBudget }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{- include "rabbitmq.labels" $ | nindent 4 }}
spec:
  {{- toYaml . | nindent 2 }}
  selector:
    matchLabels: {{- include "rabbitmq.selector" $ | nindent 6 }}
---
{{- end }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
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
    - {name: amqp, port: 5672, targetPort: amqp{{ with .Values.service.amqp.nodePort }}, nodePort: {{ . }}{{ end }}}
    - {name: mgmt, port: 15672, targetPort: mgmt{{ with .Values.service.mgmt.nodePort }}, nodePort: {{ . }}{{ end }}}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-internal
  labels: {{- include "rabbitmq.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "rabbitmq.selector" . | nindent 4 }}
  ports:
    - {name: amqp, port: 5672, targetPort: amqp}
    - {name: mgmt, port: 15672, targetPort: mgmt}
    - {name: epmd, port: 4369, targetPort: epmd}
    - {name: dist, port: 25672, targetPort: dist}
