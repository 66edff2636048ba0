apiVersion: v1
kind: Service
metadata:
  name: {{ include "mqctl-rabbitmq.fullname" . }}
  labels:
    {{- with .Values.service.labels }}
    {{- merge (include "mqctl-rabbitmq.labels" $ | fromYaml) . | toYaml | nindent 4 }}
    {{- else }}
    {{- include "mqctl-rabbitmq.labels" . | nindent 4 }}
    {{- end }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  {{- with .Values.service.ipFamilyPolicy }}
  ipFamilyPolicy: {{ . }}
  {{- end }}
  {{- with .Values.service.spec }}
  {{- toYaml . | nindent 2 }}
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
  name: {{ include "mqctl-rabbitmq.fullname" . }}-headless
  labels:
    {{- include "mqctl-rabbitmq.labels" . | nindent 4 }}
    {{- if .Values.serviceMonitor.enabled }}
    mqctl/metrics: "true"
    {{- end }}
  {{- with .Values.service.headlessAnnotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  clusterIP: None
  # Brokers use their pod's primary IP family, which can differ from the default family for Services.
  ipFamilyPolicy: PreferDualStack
  publishNotReadyAddresses: true
  selector:
    {{- include "mqctl-rabbitmq.selector" . | nindent 4 }}
  ports:
    {{- include "mqctl-rabbitmq.headlessPorts" . | trim | nindent 4 }}
