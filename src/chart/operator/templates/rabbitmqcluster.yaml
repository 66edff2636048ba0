{{- define "mqctl-rabbitmq.rabbitmqCluster" -}}
apiVersion: rabbitmq.com/v1beta1
kind: RabbitmqCluster
metadata:
  name: {{ .Release.Name }}
  labels:
    {{- include "mqctl-rabbitmq.labels" . | nindent 4 }}
  {{- if eq (include "mqctl-rabbitmq.initialQueueType" .) "quorum" }}
  # The operator copies annotations to the volume claims.
  annotations: {mqctl/initial-queue-type: quorum}
  {{- end }}
spec:
  replicas: {{ int .Values.replicas }}
  image: {{ include "mqctl-rabbitmq.image" . | quote }}
  resources: {{ include "mqctl-rabbitmq.quantities" (include "mqctl-rabbitmq.resources" . | fromYaml) }}
  terminationGracePeriodSeconds: {{ int .Values.terminationGracePeriodSeconds }}
  # The await-dns init container replaces this fixed delay.
  delayStartSeconds: 0
  persistence:
    storage: {{ .Values.storage.size | quote }}
    {{- with .Values.storage.class }}
    storageClassName: {{ . | quote }}
    {{- end }}
  secretBackend:
    externalSecret: {name: {{ .Values.credentials.existingSecret | quote }}}
  {{- with include "mqctl-rabbitmq.tlsSecret" . }}
  tls:
    secretName: {{ . | quote }}
    {{- if not (include "mqctl-rabbitmq.plainListeners" $) }}
    disableNonTLSListeners: true
    {{- end }}
  {{- end }}
  rabbitmq:
    additionalConfig: {{ include "mqctl-rabbitmq.additionalConfig" . | trim | printf "%s\n" | quote }}
    {{- with include "mqctl-rabbitmq.additionalPlugins" . | fromJsonArray }}
    additionalPlugins: {{ toJson . }}
    {{- end }}
    {{- with .Values.advancedConfiguration }}
    advancedConfig: {{ printf "%s\n" . | quote }}
    {{- end }}
  service:
    type: {{ .Values.service.type }}
    {{- with .Values.service.ipFamilyPolicy }}
    ipFamilyPolicy: {{ . }}
    {{- end }}
    {{- with .Values.service.annotations }}
    annotations: {{ toJson . }}
    {{- end }}
  override:
    service:
      metadata:
        labels:
          app.kubernetes.io/instance: {{ .Release.Name | quote }}
          {{- if .Values.serviceMonitor.enabled }}
          mqctl/metrics: "true"
          {{- end }}
      spec:
        ports:
          {{- include "mqctl-rabbitmq.clientPorts" . | trim | nindent 10 }}
    statefulSet:
      metadata:
        labels:
          {{- omit (include "mqctl-rabbitmq.labels" . | fromYaml) "app.kubernetes.io/managed-by" | toYaml | nindent 10 }}
        {{- with .Values.annotations }}
        annotations: {{ toJson . }}
        {{- end }}
      spec:
        {{- if semverCompare ">=1.27.0-0" .Capabilities.KubeVersion.Version }}
        persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
        {{- end }}
        template:
          metadata:
            labels: {{ merge (include "mqctl-rabbitmq.stableLabels" . | fromYaml) .Values.podLabels | toJson }}
            {{- /* The checksum starts the restart for a configuration change as soon as the operator updates the StatefulSet. */}}
            {{- $checksum := list (include "mqctl-rabbitmq.checksum" .) (include "mqctl-rabbitmq.additionalConfig" .) (.Values.rabbitmqCluster).spec | toJson | sha256sum }}
            annotations: {{ merge (dict "checksum/config" $checksum) .Values.podAnnotations | toJson }}
          spec:
            {{- include "mqctl-rabbitmq.podOverride" . | nindent 12 }}
{{- end }}
{{- $own := include "mqctl-rabbitmq.rabbitmqCluster" . | fromYaml }}
{{- with $own.Error }}{{ fail . }}{{ end }}
{{- mergeOverwrite (deepCopy (.Values.rabbitmqCluster | default dict)) $own | toYaml }}
