{{- $name := include "rabbitmq.fullname" . }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "rabbitmq.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-headless
  podManagementPolicy: {{ .Values.podManagementPolicy }}
  replicas: {{ int .Values.replicas }}
  updateStrategy: {type: {{ .Values.updateStrategy.type }}}
  selector:
    matchLabels: {{- include "rabbitmq.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "rabbitmq.selector" . | nindent 8 }}
      {{- /* The family has no checksum of its configuration, so a change of it restarts no pod. */}}
      {{- if not (and .Values.rabbitmq.existingPasswordSecret .Values.rabbitmq.existingErlangSecret) }}
      annotations:
        checksum/secret: {{ print .Values.rabbitmq.password .Values.rabbitmq.erlangCookie | sha256sum }}
      {{- end }}
    spec:
      terminationGracePeriodSeconds: 10
      {{- if .Values.rbacEnabled }}
      serviceAccountName: {{ $name }}
      {{- end }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ . }}
        {{- end }}
      {{- end }}
      securityContext: {{- toYaml .Values.securityContext | nindent 8 }}
      containers:
        - name: rabbitmq
          image: {{ printf "%s/%s:%s" .Values.image.registry .Values.image.repository .Values.image.tag | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          # Like the original, it rewrites the cookie and the configuration at every start. Unlike the original, it
          # settles for the node's limit on open files, because the test nodes may not allow the default.
          command:
            - bash
            - -ec
            - |
              {{- if .Values.rabbitmq.setUlimitNofiles }}
              ulimit -n "$RABBITMQ_ULIMIT_NOFILES" 2>/dev/null || ulimit -n hard
              {{- end }}
              install -m 644 -t /etc/rabbitmq /opt/bitnami/rabbitmq/conf/*
              settings=$(</etc/rabbitmq/rabbitmq.conf)
              printf '%s\n' "${settings/CHANGEME/"$RABBITMQ_PASSWORD"}" >/etc/rabbitmq/rabbitmq.conf
              (umask 077 && printf '%s' "$RABBITMQ_ERL_COOKIE" >"$HOME/.cookie" && mv -f "$HOME/.cookie" "$HOME/.erlang.cookie")
              {{- if .Values.forceBoot.enabled }}
              if [ -d "$RABBITMQ_MNESIA_BASE/$RABBITMQ_NODENAME" ]; then rabbitmqctl force_boot; fi
              {{- end }}
              exec docker-entrypoint.sh rabbitmq-server
          env:
            - {name: MY_POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: MY_POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: MY_POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: BITNAMI_DEBUG, value: "false"}
            - {name: HOME, value: /opt/bitnami/rabbitmq/var/lib/rabbitmq}
            - {name: RABBITMQ_MNESIA_BASE, value: /opt/bitnami/rabbitmq/var/lib/rabbitmq/mnesia}
            - {name: RABBITMQ_USE_LONGNAME, value: "true"}
            {{- with .Values.rabbitmq.clustering }}
            {{- $suffix := print ".$(K8S_SERVICE_NAME).$(MY_POD_NAMESPACE).svc." .k8s_domain }}
            - {name: K8S_SERVICE_NAME, value: {{ $name }}-headless}
            - {name: K8S_ADDRESS_TYPE, value: {{ .address_type }}}
            {{- if eq .address_type "hostname" }}
            - {name: K8S_HOSTNAME_SUFFIX, value: {{ $suffix }}}
            - {name: RABBITMQ_NODENAME, value: rabbit@$(MY_POD_NAME){{ $suffix }}}
            {{- else }}
            - {name: RABBITMQ_NODENAME, value: rabbit@$(MY_POD_IP)}
            {{- end }}
            {{- end }}
            - {name: RABBITMQ_LOGS, value: "-"}
            - {name: RABBITMQ_ULIMIT_NOFILES, value: {{ .Values.rabbitmq.ulimitNofiles | quote }}}
            - name: RABBITMQ_PASSWORD
              valueFrom: {secretKeyRef: {name: {{ default $name .Values.rabbitmq.existingPasswordSecret }}, key: rabbitmq-password}}
            - name: RABBITMQ_ERL_COOKIE
              valueFrom: {secretKeyRef: {name: {{ default $name .Values.rabbitmq.existingErlangSecret }}, key: rabbitmq-erlang-cookie}}
            {{- with .Values.rabbitmq.maxAvailableSchedulers }}
            - {name: RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS, value: "+S {{ . }}:{{ $.Values.rabbitmq.onlineSchedulers }}"}
            {{- end }}
            {{- range $key, $value := .Values.rabbitmq.env }}
            - {name: {{ $key }}, value: {{ $value | quote }}}
            {{- end }}
          ports:
            - {name: epmd, containerPort: 4369}
            - {name: amqp, containerPort: 5672}
            - {name: dist, containerPort: 25672}
            - {name: stats, containerPort: 15672}
          # Both want a node that has booted: one that waits for its peers is never ready, and is killed in the end.
          {{- range $probe := list "livenessProbe" "readinessProbe" }}
          {{- with index $.Values $probe }}
          {{- if .enabled }}
          {{ $probe }}:
            exec:
              command: {{- include "rabbitmq.check" $ | nindent 16 }}
            {{- omit . "enabled" | toYaml | nindent 12 }}
          {{- end }}
          {{- end }}
          {{- end }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: {{ .Values.persistence.path }}}
            - {name: config, mountPath: /opt/bitnami/rabbitmq/conf}
            {{- if .Values.rabbitmq.loadDefinition.enabled }}
            - {name: load-definition-volume, mountPath: /app, readOnly: true}
            {{- end }}
            {{- if .Values.rabbitmq.tls.enabled }}
            - {name: certs, mountPath: /opt/bitnami/rabbitmq/certs}
            {{- end }}
      volumes:
        - name: config
          configMap: {name: {{ $name }}-config}
        {{- if .Values.rabbitmq.loadDefinition.enabled }}
        - name: load-definition-volume
          secret: {secretName: {{ .Values.rabbitmq.loadDefinition.secretName }}}
        {{- end }}
        {{- if .Values.rabbitmq.tls.enabled }}
        - name: certs
          secret: {secretName: {{ .Values.rabbitmq.tls.existingSecret }}}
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
        accessModes: [{{ .Values.persistence.accessMode }}]
        {{- with default .Values.persistence.storageClass .Values.global.storageClass }}
        storageClassName: {{ eq . "-" | ternary "" . | quote }}
        {{- end }}
        resources: {requests: {storage: {{ .Values.persistence.size }}}}
  {{- end }}
