{{- $name := include "rabbitmq.fullname" . }}
{{- $image := include "rabbitmq.image" . }}
{{- $mount := .Values.persistence.mountPath }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  {{- with .Values.namespaceOverride }}
  namespace: {{ . }}
  {{- end }}
  labels: {{- include "rabbitmq.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-headless
  podManagementPolicy: {{ .Values.podManagementPolicy }}
  replicas: {{ int .Values.replicaCount }}
  {{- with .Values.persistentVolumeClaimRetentionPolicy }}
  {{- if .enabled }}
  persistentVolumeClaimRetentionPolicy: {whenDeleted: {{ .whenDeleted }}, whenScaled: {{ .whenScaled }}}
  {{- end }}
  {{- end }}
  selector:
    matchLabels: {{- include "rabbitmq.selector" . | nindent 6 }}
  # Neither the Secret nor the configuration is part of it: a change of them restarts no pod.
  template:
    metadata:
      labels: {{- include "rabbitmq.selector" . | nindent 8 }}
    spec:
      serviceAccountName: {{ $name }}
      automountServiceAccountToken: {{ .Values.serviceAccount.automountServiceAccountToken }}
      {{- with concat .Values.global.imagePullSecrets .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ . }}
        {{- end }}
      {{- end }}
      securityContext: {{- toYaml .Values.podSecurityContext | nindent 8 }}
      initContainers:
        # Only the first start can write the file, which is read-only afterwards. The broker obeys its variable.
        - name: init-erlang-cookie
          image: {{ $image | quote }}
          imagePullPolicy: {{ .Values.image.imagePullPolicy }}
          securityContext: {{- toYaml .Values.containerSecurityContext | nindent 12 }}
          command:
            - sh
            - -ec
            - |
              cd {{ $mount }}
              [ -e .erlang.cookie ] || printf '%s' "$RABBITMQ_ERLANG_COOKIE" >.erlang.cookie
              chmod 400 .erlang.cookie
          env:
            - name: RABBITMQ_ERLANG_COOKIE
              valueFrom: {secretKeyRef: {name: {{ include "rabbitmq.secret" . }}, key: {{ .Values.auth.existingErlangCookieKey }}}}
          volumeMounts:
            - {name: data, mountPath: {{ $mount }}}
      containers:
        - name: rabbitmq
          image: {{ $image | quote }}
          imagePullPolicy: {{ .Values.image.imagePullPolicy }}
          securityContext: {{- toYaml .Values.containerSecurityContext | nindent 12 }}
          env:
            - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            {{- with .Values.peerDiscoveryK8sPlugin }}
            - {name: RABBITMQ_USE_LONGNAME, value: {{ .useLongname | quote }}}
            {{- if ne .addressType "hostname" }}
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            {{- end }}
            - {name: RABBITMQ_NODENAME, value: rabbit@{{ eq .addressType "hostname" | ternary (printf "$(NODE_NAME).%s" (include "rabbitmq.domain" $)) "$(POD_IP)" }}}
            {{- end }}
            {{- if .Values.auth.enabled }}
            - {name: RABBITMQ_DEFAULT_USER, value: {{ .Values.auth.username | quote }}}
            - name: RABBITMQ_DEFAULT_PASS
              valueFrom: {secretKeyRef: {name: {{ include "rabbitmq.secret" . }}, key: {{ .Values.auth.existingPasswordKey }}}}
            - name: RABBITMQ_ERLANG_COOKIE
              valueFrom: {secretKeyRef: {name: {{ include "rabbitmq.secret" . }}, key: {{ .Values.auth.existingErlangCookieKey }}}}
            {{- end }}
            {{- with semverCompare ">=0.7.0-0" .Chart.Version | ternary .Values.extraEnvVars .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: amqp, containerPort: 5672}
            - {name: mgmt, containerPort: 15672}
            - {name: epmd, containerPort: 4369}
            - {name: dist, containerPort: 25672}
          # Both want a node that has booted: one that waits for its peers is never ready, and is killed in the end.
          {{- range $probe := list "livenessProbe" "readinessProbe" }}
          {{- with index $.Values $probe }}
          {{- if .enabled }}
          {{ $probe }}:
            {{- include "rabbitmq.check" $ | nindent 12 }}
            {{- omit . "enabled" | toYaml | nindent 12 }}
          {{- end }}
          {{- end }}
          {{- end }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: {{ $mount }}}
            - {name: config, mountPath: /etc/rabbitmq, readOnly: true}
            {{- if .Values.definitions.enabled }}
            - {name: definitions, mountPath: /etc/rabbitmq-definitions, readOnly: true}
            {{- end }}
            - {name: logs, mountPath: /var/log/rabbitmq}
      volumes:
        - {name: logs, emptyDir: {}}
        - name: config
          configMap: {name: {{ $name }}-config}
        {{- if .Values.definitions.enabled }}
        - name: definitions
          {{- with .Values.definitions.existingSecret }}
          secret: {secretName: {{ . }}}
          {{- else }}
          configMap: {name: {{ $name }}-definitions}
          {{- end }}
        {{- end }}
        {{- with .Values.persistence }}
        {{- if not .enabled }}
        - {name: data, emptyDir: {}}
        {{- else if .existingClaim }}
        - {name: data, persistentVolumeClaim: {claimName: {{ .existingClaim }}}}
        {{- end }}
        {{- end }}
  {{- if and .Values.persistence.enabled (not .Values.persistence.existingClaim) }}
  volumeClaimTemplates:
    - metadata:
        name: data
        labels: {{- include "rabbitmq.selector" . | nindent 10 }}
      spec:
        accessModes: {{ toJson .Values.persistence.accessModes }}
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources: {requests: {storage: {{ .Values.persistence.size }}}}
  {{- end }}
