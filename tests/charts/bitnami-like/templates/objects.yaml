apiVersion: v1
kind: Secret
metadata:
  name: {{ include "rabbitmq.fullname" . }}-config
  labels: {{- include "rabbitmq.labels" . | nindent 4 }}
type: Opaque
data:
  rabbitmq.conf: {{ include "rabbitmq.conf" . | println | b64enc }}
  {{- with .Values.advancedConfiguration }}
  advanced.config: {{ . | b64enc }}
  {{- end }}
---
{{- range $name, $files := .Values.extraSecrets }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "rabbitmq.labels" $ | nindent 4 }}
stringData:
  {{- range $file, $text := $files }}
  {{ $file }}: {{ tpl $text $ | toJson }}
  {{- end }}
---
{{- end }}
{{- if .Values.pdb.create }}
apiVersion: {{ eq (include "rabbitmq.since" (list . "8.1.0")) "true" | ternary "policy/v1" "policy/v1beta1" }}
kind: PodDisruptionBudget
metadata:
  name: {{ include "rabbitmq.fullname" . }}
  labels: {{- include "rabbitmq.labels" . | nindent 4 }}
spec:
  {{- with .Values.pdb.minAvailable }}
  minAvailable: {{ . }}
  {{- end }}
  {{- with .Values.pdb.maxUnavailable }}
  maxUnavailable: {{ . }}
  {{- end }}
  selector:
    matchLabels: {{- include "rabbitmq.selector" . | nindent 6 }}
---
{{- end }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "rabbitmq.fullname" . }}
  labels: {{- include "rabbitmq.labels" . | nindent 4 }}
---
{{- /* Whoever renders an upgrade without asking the cluster finds none. */}}
{{- if and .Release.IsUpgrade .Values.auth.existingPasswordSecret (eq (include "rabbitmq.since" (list . "15.0.3")) "true") }}
{{- $name := .Values.auth.existingPasswordSecret }}
{{- $there := lookup "v1" "Secret" .Release.Namespace $name }}
{{- if not $there }}
{{- fail "\nPASSWORDS ERROR: You must provide your current passwords when upgrading the release." }}
{{- else if not (hasKey $there.data "rabbitmq-password") }}
{{- fail (printf "\nPASSWORDS ERROR: The secret \"%s\" does not contain the key \"rabbitmq-password\"" $name) }}
{{- end }}
{{- end }}
{{- if not (and .Values.auth.existingPasswordSecret .Values.auth.existingErlangSecret) }}
{{- /* Newer versions keep the secrets that they generated. */}}
{{- $kept := dict }}
{{- if eq (include "rabbitmq.since" (list . "9.0.0")) "true" }}
{{- $kept = (lookup "v1" "Secret" .Release.Namespace (include "rabbitmq.fullname" .)).data | default dict }}
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "rabbitmq.fullname" . }}
  labels: {{- include "rabbitmq.labels" . | nindent 4 }}
type: Opaque
data:
  rabbitmq-password: {{ coalesce .Values.auth.password (get $kept "rabbitmq-password" | b64dec) (randAlphaNum 16) | b64enc | quote }}
  rabbitmq-erlang-cookie: {{ coalesce .Values.auth.erlangCookie (get $kept "rabbitmq-erlang-cookie" | b64dec) (randAlphaNum 32) | b64enc | quote }}
---
{{- end }}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "rabbitmq.fullname" . }}
  labels: {{- include "rabbitmq.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  {{- with .Values.service.loadBalancerIP }}
  loadBalancerIP: {{ . }}
  {{- end }}
  {{- with .Values.service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector: {{- include "rabbitmq.selector" . | nindent 4 }}
  {{- with .Values.service }}
  {{- $new := eq (include "rabbitmq.since" (list $ "9.0.0")) "true" }}
  {{- $hides := eq (include "rabbitmq.since" (list $ "8.27.0")) "true" }}
  ports:
    - {name: amqp, port: {{ $new | ternary .ports.amqp .port }}, targetPort: amqp{{ with $new | ternary .nodePorts.amqp .nodePort }}, nodePort: {{ . }}{{ end }}}
    {{- if $.Values.auth.tls.enabled }}
    - {name: amqp-tls, port: 5671, targetPort: amqp-tls}
    {{- end }}
    {{- if $.Values.metrics.enabled }}
    - {name: metrics, port: 9419, targetPort: metrics}
    {{- end }}
    {{- if or .epmdPortEnabled (not $hides) }}
    - {name: epmd, port: 4369, targetPort: epmd}
    {{- end }}
    {{- if or .distPortEnabled (not $hides) }}
    - {name: dist, port: 25672, targetPort: dist}
    {{- end }}
    - {name: http-stats, port: 15672, targetPort: stats{{ with $new | ternary .nodePorts.manager .managerNodePort }}, nodePort: {{ . }}{{ end }}}
    {{- range .extraPorts }}
    - {{ toJson . }}
    {{- end }}
  {{- end }}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "rabbitmq.fullname" . }}
  labels: {{- include "rabbitmq.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "rabbitmq.selector" . | nindent 6 }}
  ingress:
    - ports: [{port: 4369}, {port: 5671}, {port: 5672}, {port: 9419}, {port: 15672}, {port: 25672}]
    {{- range .Values.networkPolicy.extraIngress }}
    - {{ toJson . }}
    {{- end }}
{{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "rabbitmq.headless" . }}
  labels: {{- include "rabbitmq.labels" . | nindent 4 }}
spec:
  clusterIP: None
  {{- if eq (include "rabbitmq.since" (list . "8.24.4")) "true" }}
  publishNotReadyAddresses: true
  {{- end }}
  selector: {{- include "rabbitmq.selector" . | nindent 4 }}
  ports:
    - {name: epmd, port: 4369, targetPort: epmd}
    - {name: amqp, port: 5672, targetPort: amqp}
    - {name: dist, port: 25672, targetPort: dist}
    - {name: http-stats, port: 15672, targetPort: stats}
