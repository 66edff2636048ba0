apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels:
    {{- include "mqctl-rabbitmq.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  {{- with .Values.service.ipFamilyPolicy }}
  ipFamilyPolicy: {{ . }}
  {{- end }}
  selector:
    {{- include "mqctl-rabbitmq.selector" . | nindent 4 }}
  ports:
    {{- include "mqctl-rabbitmq.clientPorts" . | trim | nindent 4 }}
---
# DNS names for the brokers. They're published before the pods are ready, because brokers have to find each other to boot.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-headless
  labels:
    {{- include "mqctl-rabbitmq.labels" . | nindent 4 }}
    {{- if .Values.serviceMonitor.enabled }}
    mqctl/metrics: "true"
    {{- end }}
spec:
  clusterIP: None
  # Brokers use their pod's primary IP family, which can differ from the default family for Services.
  ipFamilyPolicy: PreferDualStack
  publishNotReadyAddresses: true
  selector:
    {{- include "mqctl-rabbitmq.selector" . | nindent 4 }}
  ports:
    - {name: epmd, port: 4369, targetPort: epmd}
    - {name: dist, port: 25672, targetPort: dist}
    {{- if include "mqctl-rabbitmq.plainListeners" . }}
    - {name: amqp, port: 5672, targetPort: amqp}
    {{- end }}
    {{- if include "mqctl-rabbitmq.plainManagement" . }}
    - {name: management, port: 15672, targetPort: management}
    {{- end }}
    - {name: prometheus, port: 15692, targetPort: prometheus}
