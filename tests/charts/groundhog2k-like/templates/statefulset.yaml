{{- $name := include "rabbitmq.fullname" . }}
{{- $image := printf "%s/%s:%s" .Values.image.registry .Values.image.repository (default .Chart.AppVersion .Values.image.tag) }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "rabbitmq.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-internal
  podManagementPolicy: {{ .Values.podManagementPolicy }}
  replicas: {{ int .Values.replicaCount }}
  updateStrategy: {type: {{ .Values.updateStrategyType }}}
  selector:
    matchLabels: {{- include "rabbitmq.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "rabbitmq.selector" . | nindent 8 }}
      annotations:
        checksum/rabbit-config: {{ print (include "rabbitmq.conf" .) .Values.customAdvancedConfig | sha256sum }}
        checksum/plugins-config: {{ include "rabbitmq.plugins" . | sha256sum }}
        checksum/scripts: {{ include (print .Template.BasePath "/scripts.yaml") . | sha256sum }}
    spec:
      serviceAccountName: {{ $name }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      terminationGracePeriodSeconds: {{ int .Values.terminationGracePeriodSeconds }}
      securityContext: {{- toYaml .Values.podSecurityContext | nindent 8 }}
      initContainers:
        - name: rabbitmq-init
          image: {{ $image | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          securityContext: {{- toYaml .Values.securityContext | nindent 12 }}
          command: [sh, /scripts/init.sh]
          env: {{- include "rabbitmq.credential" (list . "erlangCookie" "ERLANG_COOKIE") | nindent 12 }}
          volumeMounts:
            - {name: config, mountPath: /etc/rabbitmq}
            - {name: rabbitconfig, mountPath: /temp/rabbitmq}
            - {name: plugins, mountPath: /temp/plugins}
            - {name: {{ .Values.storage.volumeName }}, mountPath: /var/lib/rabbitmq}
            - {name: scripts, mountPath: /scripts}
      containers:
        - name: rabbitmq
          image: {{ $image | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          securityContext: {{- toYaml .Values.securityContext | nindent 12 }}
          lifecycle:
            {{- if gt (int .Values.replicaCount) 1 }}
            postStart: {exec: {command: [bash, -ec, bash -e /scripts/startup.sh]}}
            {{- end }}
            preStop: {exec: {command: [bash, -ec, bash /scripts/shutdown.sh]}}
          env:
            {{- include "rabbitmq.credential" (list . "user" "RABBITMQ_DEFAULT_USER") | nindent 12 }}
            {{- include "rabbitmq.credential" (list . "password" "RABBITMQ_DEFAULT_PASS") | nindent 12 }}
            - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: RABBITMQ_USE_LONGNAME, value: {{ .Values.clustering.useLongName | quote }}}
            {{- with .Values.k8sPeerDiscoveryPlugin.addressType }}
            {{- if ne . "hostname" }}
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            {{- end }}
            - {name: RABBITMQ_NODENAME, value: rabbit@{{ eq . "hostname" | ternary (printf "$(NODE_NAME).%s" (include "rabbitmq.domain" $)) "$(POD_IP)" }}}
            {{- end }}
            {{- with .Values.env }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: amqp, containerPort: 5672}
            - {name: mgmt, containerPort: 15672}
            - {name: epmd, containerPort: 4369}
            - {name: dist, containerPort: 25672}
          # All want a node that has booted: one that waits for its peers is never ready, and is killed in the end.
          {{- range $probe := list "startupProbe" "livenessProbe" "readinessProbe" }}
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
            - {name: {{ .Values.storage.volumeName }}, mountPath: /var/lib/rabbitmq}
            - {name: config, mountPath: /etc/rabbitmq}
            - {name: scripts, mountPath: /scripts}
            - {name: tmp, mountPath: /tmp}
            - {name: logs, mountPath: /var/log/rabbitmq}
            {{- range .Values.extraSecrets }}
            - {name: {{ .name }}, mountPath: {{ .mountPath }}}
            {{- end }}
      volumes:
        - {name: tmp, emptyDir: {}}
        - {name: logs, emptyDir: {}}
        - {name: config, emptyDir: {}}
        - name: rabbitconfig
          configMap: {name: {{ $name }}-config}
        - name: plugins
          configMap: {name: {{ $name }}-plugins}
        - name: scripts
          configMap: {name: {{ $name }}-scripts}
        {{- range .Values.extraSecrets }}
        - name: {{ .name }}
          secret: {secretName: {{ .name }}}
        {{- end }}
        {{- with .Values.storage }}
        {{- if .persistentVolumeClaimName }}
        - {name: {{ .volumeName }}, persistentVolumeClaim: {claimName: {{ .persistentVolumeClaimName }}}}
        {{- else if not .requestedSize }}
        - {name: {{ .volumeName }}, emptyDir: {}}
        {{- end }}
        {{- end }}
  {{- with not .Values.storage.persistentVolumeClaimName | ternary .Values.storage.requestedSize "" }}
  volumeClaimTemplates:
    - metadata:
        name: {{ $.Values.storage.volumeName }}
      spec:
        accessModes: {{ toJson $.Values.storage.accessModes }}
        {{- with $.Values.storage.className }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources: {requests: {storage: {{ . }}}}
  {{- end }}
