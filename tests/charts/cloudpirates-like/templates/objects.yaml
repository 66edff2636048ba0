{{- $name := include "rabbitmq.fullname" . }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  labels: {{- include "rabbitmq.labels" . | nindent 4 }}
automountServiceAccountToken: {{ .Values.serviceAccount.automountServiceAccountToken }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-config
  labels: {{- include "rabbitmq.labels" . | nindent 4 }}
data:
  rabbitmq.conf: |
    listeners.tcp.default = 5672
    management.tcp.port = 15672
    log.file = false
    log.console = true
    log.console.level = info
    loopback_users.guest = false
    {{- if .Values.peerDiscoveryK8sPlugin.enabled }}
    {{- include "rabbitmq.formation" . | nindent 4 }}
    {{- end }}
    {{- if .Values.definitions.enabled }}
    load_definitions = /etc/rabbitmq-definitions/defs.json
    {{- end }}
    {{- .Values.config.extraConfiguration | nindent 4 }}
  {{- $discovery := .Values.peerDiscoveryK8sPlugin.enabled | ternary (list "rabbitmq_peer_discovery_k8s") list }}
  enabled_plugins: "[{{ join "," (concat (list "rabbitmq_management") $discovery .Values.additionalPlugins) }}]."
  {{- with .Values.config.advancedConfiguration }}
  advanced.config: {{ . | quote }}
  {{- end }}
---
{{- if and .Values.definitions.enabled (not .Values.definitions.existingSecret) }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-definitions
  labels: {{- include "rabbitmq.labels" . | nindent 4 }}
data:
  defs.json: {{ pick .Values.definitions "users" "vhosts" "permissions" | toPrettyJson | toJson }}
---
{{- end }}
{{- if not .Values.auth.existingSecret }}
# It outlives the release.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "rabbitmq.labels" . | nindent 4 }}
  annotations: {helm.sh/resource-policy: keep}
type: Opaque
data:
  password: {{ default (randAlphaNum 16) .Values.auth.password | b64enc | quote }}
  erlang-cookie: {{ default (randAlphaNum 32) .Values.auth.erlangCookie | b64enc | quote }}
---
{{- end }}
{{- if .Values.pdb.create }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{- include "rabbitmq.labels" . | nindent 4 }}
spec:
  {{- with .Values.pdb.minAvailable }}
  minAvailable: {{ . }}
  {{- else }}
  maxUnavailable: {{ default "1" .Values.pdb.maxUnavailable }}
  {{- end }}
  selector:
    matchLabels: {{- include "rabbitmq.selector" . | nindent 6 }}
---
{{- end }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "rabbitmq.labels" . | nindent 4 }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "rabbitmq.selector" . | nindent 4 }}
  ports:
    - {name: amqp, port: 5672, targetPort: amqp}
    - {name: mgmt, port: 15672, targetPort: mgmt}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-headless
  labels: {{- include "rabbitmq.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "rabbitmq.selector" . | nindent 4 }}
  ports:
    - {name: amqp, port: 5672, targetPort: amqp}
    - {name: epmd, port: 4369, targetPort: epmd}
    - {name: dist, port: 25672, targetPort: dist}
    - {name: mgmt, port: 15672, targetPort: mgmt}
