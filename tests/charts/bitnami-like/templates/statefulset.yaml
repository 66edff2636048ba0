{{- $name := include "rabbitmq.fullname" . }}
{{- $base := include "rabbitmq.base" . }}
{{- $secrets := include "rabbitmq.secrets" . }}
{{- $new := eq (include "rabbitmq.since" (list . "9.0.0")) "true" }}
{{- $vendorImage := eq .Values.image.repository "bitnamilegacy/rabbitmq" }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  {{- if and .Values.namespaceOverride $new }}
  namespace: {{ .Values.namespaceOverride }}
  {{- end }}
  labels: {{- include "rabbitmq.labels" . | nindent 4 }}
spec:
  serviceName: {{ include "rabbitmq.headless" . }}
  podManagementPolicy: {{ .Values.podManagementPolicy }}
  replicas: {{ int .Values.replicaCount }}
  updateStrategy: {type: {{ $new | ternary .Values.updateStrategy.type .Values.updateStrategyType }}}
  {{- with .Values.persistentVolumeClaimRetentionPolicy }}
  {{- if and .enabled (eq (include "rabbitmq.since" (list $ "12.5.0")) "true") }}
  persistentVolumeClaimRetentionPolicy: {whenDeleted: {{ .whenDeleted }}, whenScaled: {{ .whenScaled }}}
  {{- end }}
  {{- end }}
  selector:
    matchLabels: {{- include "rabbitmq.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "rabbitmq.selector" . | nindent 8 }}
      annotations:
        checksum/config: {{ include "rabbitmq.conf" . | sha256sum }}
        {{- if not (and .Values.auth.existingPasswordSecret .Values.auth.existingErlangSecret) }}
        checksum/secret: {{ print .Values.auth.password .Values.auth.erlangCookie | sha256sum }}
        {{- end }}
    spec:
      terminationGracePeriodSeconds: {{ eq (include "rabbitmq.since" (list . "8.2.0")) "true" | ternary (int .Values.terminationGracePeriodSeconds) 10 }}
      serviceAccountName: {{ $name }}
      {{- with concat .Values.global.imagePullSecrets .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ . }}
        {{- end }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      securityContext: {{- toYaml .Values.podSecurityContext | nindent 8 }}
      containers:
        - name: rabbitmq
          image: {{ include "rabbitmq.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          securityContext: {{- toYaml .Values.containerSecurityContext | nindent 12 }}
          {{- if not $vendorImage }}
          # What the vendor's image does by its scripts: the cookie is in the container, not on the volume.
          command:
            - sh
            - -ec
            - |
              {{- if $secrets }}
              RABBITMQ_PASSWORD=$(cat "$RABBITMQ_PASSWORD_FILE") RABBITMQ_ERL_COOKIE=$(cat "$RABBITMQ_ERL_COOKIE_FILE")
              {{- end }}
              # The official image knows these by other names than the vendor's.
              export RABBITMQ_DEFAULT_PASS="$RABBITMQ_PASSWORD" RABBITMQ_NODENAME="$RABBITMQ_NODE_NAME" RABBITMQ_MNESIA_BASE={{ $base }}
              export RABBITMQ_LOG_BASE=/opt/bitnami/rabbitmq/var/log/rabbitmq
              install -m 644 -t /etc/rabbitmq /bitnami/rabbitmq/conf/*
              [ -e /etc/rabbitmq/enabled_plugins ] || echo "[rabbitmq_prometheus, $RABBITMQ_PLUGINS]." >/etc/rabbitmq/enabled_plugins
              (umask 077 && printf '%s' "$RABBITMQ_ERL_COOKIE" >"$HOME/.cookie" && mv -f "$HOME/.cookie" "$HOME/.erlang.cookie")
              if [ "${RABBITMQ_FORCE_BOOT:-no}" = yes ] && [ -d "$RABBITMQ_MNESIA_BASE/$RABBITMQ_NODENAME" ]; then
                echo 'Forcing node to start...'
                rabbitmqctl force_boot
              fi
              exec docker-entrypoint.sh rabbitmq-server
          {{- end }}
          {{- if eq (include "rabbitmq.since" (list . "8.2.0")) "true" }}
          # The broker keeps running while a queue needs it for a majority, until the grace period is almost over.
          lifecycle:
            preStop:
              exec:
                command:
                  - bash
                  - -c
                  - |
                    if [ -e /opt/bitnami/scripts/rabbitmq/nodeshutdown.sh ]; then
                      exec /opt/bitnami/scripts/rabbitmq/nodeshutdown.sh -t {{ int .Values.terminationGracePeriodSeconds }}
                    fi
                    rabbitmq-diagnostics -q check_running || exit 0
                    until rabbitmq-diagnostics -q check_if_node_is_quorum_critical || ((SECONDS >= {{ sub .Values.terminationGracePeriodSeconds 10 }})); do sleep 2; done
                    rabbitmqctl stop_app || true
          {{- end }}
          env:
            - {name: MY_POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: MY_POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: MY_POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            {{- if not $vendorImage }}
            - {name: HOME, value: /opt/bitnami/rabbitmq/.rabbitmq}
            {{- end }}
            - {name: BITNAMI_DEBUG, value: "false"}
            - {name: RABBITMQ_FORCE_BOOT, value: {{ ternary "yes" "no" .Values.clustering.forceBoot | quote }}}
            - {name: RABBITMQ_ULIMIT_NOFILES, value: {{ .Values.ulimitNofiles | quote }}}
            - {name: RABBITMQ_NODE_NAME, value: rabbit@$(MY_POD_NAME){{ eq .Values.clustering.addressType "hostname" | ternary (printf ".%s.$(MY_POD_NAMESPACE).svc.%s" (include "rabbitmq.headless" .) .Values.clusterDomain) "" }}}
            {{- if eq (include "rabbitmq.since" (list . "7.5.5")) "true" }}
            - {name: RABBITMQ_MNESIA_DIR, value: {{ $base }}/$(RABBITMQ_NODE_NAME)}
            {{- end }}
            - {name: RABBITMQ_USE_LONGNAME, value: "true"}
            - {name: RABBITMQ_LOGS, value: "-"}
            - {name: RABBITMQ_USERNAME, value: {{ .Values.auth.username | quote }}}
            {{- $password := include "rabbitmq.key" (list . "existingSecretPasswordKey" "12.7.0" "rabbitmq-password") }}
            {{- $cookie := include "rabbitmq.key" (list . "existingSecretErlangKey" "12.8.0" "rabbitmq-erlang-cookie") }}
            {{- if $secrets }}
            - {name: RABBITMQ_PASSWORD_FILE, value: {{ $secrets }}/{{ $password }}}
            - {name: RABBITMQ_ERL_COOKIE_FILE, value: {{ $secrets }}/{{ $cookie }}}
            {{- else }}
            - name: RABBITMQ_PASSWORD
              valueFrom: {secretKeyRef: {name: {{ default $name .Values.auth.existingPasswordSecret }}, key: {{ $password }}}}
            - name: RABBITMQ_ERL_COOKIE
              valueFrom: {secretKeyRef: {name: {{ default $name .Values.auth.existingErlangSecret }}, key: {{ $cookie }}}}
            {{- end }}
            - {name: RABBITMQ_SECURE_PASSWORD, value: {{ and .Values.auth.password (not .Values.auth.securePassword) | empty | ternary "yes" "no" | quote }}}
            - {name: RABBITMQ_UPDATE_PASSWORD, value: "no"}
            - {name: RABBITMQ_LDAP_ENABLE, value: "no"}
            - {name: RABBITMQ_LOAD_DEFINITIONS, value: {{ ternary "yes" "no" .Values.loadDefinition.enabled | quote }}}
            - {name: RABBITMQ_DEFINITIONS_FILE, value: /app/load_definition.json}
            {{- $plugins := print "rabbitmq_management rabbitmq_peer_discovery_k8s " (default "" .Values.extraPlugins) }}
            - {name: RABBITMQ_PLUGINS, value: {{ regexFindAll `\w+` $plugins -1 | join ", " | quote }}}
            {{- with .Values.extraEnvVars }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: amqp, containerPort: 5672}
            - {name: dist, containerPort: 25672}
            - {name: stats, containerPort: 15672}
            - {name: epmd, containerPort: 4369}
            {{- if .Values.auth.tls.enabled }}
            - {name: amqp-tls, containerPort: 5671}
            {{- end }}
            {{- if .Values.metrics.enabled }}
            - {name: metrics, containerPort: 9419}
            {{- end }}
          # From 11.14.4 both want a node that has booted: one that waits for its peers is never ready, and is killed in the end.
          {{- range $probe := list "livenessProbe" "readinessProbe" "startupProbe" }}
          {{- $custom := index $.Values (print "custom" (title $probe)) }}
          {{- with index $.Values $probe }}
          {{- if $custom }}
          {{ $probe }}: {{- toYaml $custom | nindent 12 }}
          {{- else if .enabled }}
          {{ $probe }}:
            exec:
              command: {{- include "rabbitmq.check" (list $ $probe) | nindent 16 }}
            {{- omit . "enabled" | toYaml | nindent 12 }}
          {{- end }}
          {{- end }}
          {{- end }}
          resources: {{- include "rabbitmq.resources" . | nindent 12 }}
          volumeMounts:
            - {name: home, mountPath: /opt/bitnami/rabbitmq/.rabbitmq}
            - {name: data, mountPath: {{ $base }}}
            - {name: config, mountPath: /bitnami/rabbitmq/conf}
            - {name: home, mountPath: /tmp, subPath: tmp}
            {{- range list "etc" "var/lib" "var/log" }}
            - {name: home, mountPath: /opt/bitnami/rabbitmq/{{ . }}/rabbitmq, subPath: {{ base . }}}
            {{- end }}
            {{- if not $vendorImage }}
            - {name: home, mountPath: /etc/rabbitmq, subPath: etc}
            {{- end }}
            {{- with $secrets }}
            - {name: rabbitmq-secrets, mountPath: {{ . }}}
            {{- end }}
            {{- if .Values.loadDefinition.enabled }}
            - {name: load-definition-volume, mountPath: /app, readOnly: true}
            {{- end }}
            {{- if .Values.auth.tls.enabled }}
            - {name: certs, mountPath: /opt/bitnami/rabbitmq/certs}
            {{- end }}
      volumes:
        - {name: home, emptyDir: {}}
        - name: config
          secret: {secretName: {{ $name }}-config}
        {{- if $secrets }}
        - name: rabbitmq-secrets
          projected:
            sources:
              - secret: {name: {{ default $name .Values.auth.existingPasswordSecret }}}
              - secret: {name: {{ default $name .Values.auth.existingErlangSecret }}}
        {{- end }}
        {{- if .Values.loadDefinition.enabled }}
        - name: load-definition-volume
          secret: {secretName: {{ .Values.loadDefinition.existingSecret }}}
        {{- end }}
        {{- if .Values.auth.tls.enabled }}
        - name: certs
          secret: {secretName: {{ .Values.auth.tls.existingSecret }}}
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
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        labels: {{- include "rabbitmq.selector" . | nindent 10 }}
      spec:
        accessModes: {{ $new | ternary .Values.persistence.accessModes (list .Values.persistence.accessMode) | toJson }}
        {{- with default .Values.persistence.storageClass .Values.global.storageClass }}
        storageClassName: {{ eq . "-" | ternary "" . | quote }}
        {{- end }}
        resources: {requests: {storage: {{ .Values.persistence.size }}}}
  {{- end }}
