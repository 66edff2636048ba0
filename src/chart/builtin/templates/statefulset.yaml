apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "mqctl-rabbitmq.fullname" . }}
  labels:
    {{- include "mqctl-rabbitmq.labels" . | nindent 4 }}
  {{- with .Values.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  serviceName: {{ include "mqctl-rabbitmq.fullname" . }}-headless
  replicas: {{ int .Values.replicas }}
  # After a full shutdown, brokers wait for each other, so they all have to start together. start-broker.sh makes that safe.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  {{- if semverCompare ">=1.27.0-0" .Capabilities.KubeVersion.Version }}
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  {{- end }}
  selector:
    matchLabels:
      {{- include "mqctl-rabbitmq.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (include "mqctl-rabbitmq.stableLabels" . | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
      annotations:
        {{- merge (dict "checksum/config" (include "mqctl-rabbitmq.checksum" .)) .Values.podAnnotations | toYaml | nindent 8 }}
    spec:
      {{- include "mqctl-rabbitmq.pod" . | nindent 6 }}
  volumeClaimTemplates:
    - metadata:
        name: data
        labels:
          {{- include "mqctl-rabbitmq.stableLabels" . | nindent 10 }}
        {{- $isQuorum := eq (include "mqctl-rabbitmq.initialQueueType" .) "quorum" }}
        {{- $isPortable := include "mqctl-rabbitmq.hasPortableNames" . }}
        {{- if or $isQuorum $isPortable }}
        annotations:
          {{- if $isQuorum }}
          mqctl/initial-queue-type: quorum
          {{- end }}
          {{- if $isPortable }}
          mqctl/node-names: portable
          {{- end }}
        {{- end }}
      spec:
        accessModes: {{ toJson .Values.storage.accessModes }}
        {{- with .Values.storage.class }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size | quote }}
