{{- define "mqctl-rabbitmq.pod" -}}
serviceAccountName: {{ with .Values.serviceAccount.name }}{{ quote . }}{{ else }}{{ include "mqctl-rabbitmq.fullname" . }}{{ end }}
automountServiceAccountToken: false
# A Service called `rabbitmq` would put RABBITMQ_… variables into the broker's environment.
enableServiceLinks: false
terminationGracePeriodSeconds: {{ int .Values.terminationGracePeriodSeconds }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ kindIs "string" . | ternary . (get (kindIs "map" . | ternary . dict) "name") | quote }}
  {{- end }}
{{- end }}
securityContext:
  {{- include "mqctl-rabbitmq.podSecurityContext" . | nindent 2 }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ . | quote }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations:
  {{- toYaml . | nindent 2 }}
{{- end }}
affinity:
  {{- if .Values.affinity }}
  {{- toYaml .Values.affinity | nindent 2 }}
  {{- else }}
  podAntiAffinity:
    preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 100
        podAffinityTerm:
          topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels:
              {{- include "mqctl-rabbitmq.selector" . | nindent 14 }}
  {{- end }}
topologySpreadConstraints:
  {{- if .Values.topologySpreadConstraints }}
  {{- toYaml .Values.topologySpreadConstraints | nindent 2 }}
  {{- else }}
  - maxSkew: 1
    topologyKey: topology.kubernetes.io/zone
    # Still allow nodes that have no zone label.
    whenUnsatisfiable: ScheduleAnyway
    labelSelector:
      matchLabels:
        {{- include "mqctl-rabbitmq.selector" . | nindent 8 }}
  {{- end }}
initContainers:
  {{- include "mqctl-rabbitmq.startGate" . | nindent 2 }}
  {{- range .Values.initContainers }}
  {{- include "mqctl-rabbitmq.extraContainer" (list $ .) | nindent 2 }}
  {{- end }}
  {{- include "mqctl-rabbitmq.peerCheck" . | nindent 2 }}
containers:
  {{- include "mqctl-rabbitmq.broker" . | nindent 2 }}
  {{- range .Values.sidecars }}
  {{- include "mqctl-rabbitmq.extraContainer" (list $ .) | nindent 2 }}
  {{- end }}
volumes:
  {{- include "mqctl-rabbitmq.volumes" . | nindent 2 }}
  {{- if .Values.stream.brokers }}
  - {name: streams, configMap: {name: {{ .Release.Name }}-streams}}
  {{- end }}
  {{- with .Values.extraVolumes }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}

{{- define "mqctl-rabbitmq.startGate" -}}
- name: start-gate
  image: {{ include "mqctl-rabbitmq.image" . | quote }}
  imagePullPolicy: {{ .Values.image.pullPolicy }}
  command: [sh, /mqctl/scripts/start-gate.sh]
  env:
    - {name: MQCTL_POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
    - {name: MQCTL_POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
    - {name: MQCTL_POD_IPS, valueFrom: {fieldRef: {fieldPath: status.podIPs}}}
    - {name: MQCTL_HTTP_LISTENERS, value: {{ include "mqctl-rabbitmq.httpListeners" . | quote }}}
    - {name: MQCTL_HOLD, value: {{ .Release.Name }}-hold}
    - {name: MQCTL_SECRET, value: {{ .Values.credentials.existingSecret | quote }}}
    - {name: HOME, value: /mqctl/home}
    {{- with include "mqctl-rabbitmq.walBytes" . }}
    - {name: MQCTL_WAL_BYTES, value: {{ . | quote }}}
    {{- end }}
    {{- if include "mqctl-rabbitmq.hasPortableNames" . }}
    - {name: MQCTL_PORTABLE_HOST, value: $(MQCTL_POD_NAME).{{ include "mqctl-rabbitmq.nodeDomain" . }}}
    {{- end }}
    {{- if (.Values.tls).betweenNodes }}
    - {name: MQCTL_TLS_PEER_NAME, value: {{ include "mqctl-rabbitmq.fullname" . }}.{{ .Release.Namespace }}.svc}
    {{- end }}
  securityContext:
    {{- toYaml .Values.securityContext | nindent 4 }}
  resources:
    {{- include "mqctl-rabbitmq.resources" . | nindent 4 }}
  volumeMounts:
    - {name: scripts, mountPath: /mqctl/scripts, readOnly: true}
    - {name: hold, mountPath: /mqctl/hold, readOnly: true}
    - {name: credentials, mountPath: /mqctl/credentials, readOnly: true}
    - {name: home, mountPath: /mqctl/home}
    - {name: scratch, mountPath: /tmp, subPath: tmp}
    # The gate doesn't need this, but it lets mqctl inspect a held pod's volume.
    - {name: data, mountPath: {{ include "mqctl-rabbitmq.mountPath" . }}, readOnly: true}
{{- end }}

{{/* Separate from start-gate: a pod waiting here is already past the gate, so mqctl has to recreate it to hold it back. */}}
{{- define "mqctl-rabbitmq.peerCheck" -}}
- name: peer-check
  image: {{ include "mqctl-rabbitmq.image" . | quote }}
  imagePullPolicy: {{ .Values.image.pullPolicy }}
  command: [sh, /mqctl/scripts/peer-check.sh]
  terminationMessagePolicy: FallbackToLogsOnError
  env:
    - {name: MQCTL_POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
    - {name: MQCTL_HOST, value: $(MQCTL_POD_NAME).{{ include "mqctl-rabbitmq.nodeDomain" . }}}
    - {name: MQCTL_ERL_ARGS, value: +S 1:1 +sbwt none{{ include "mqctl-rabbitmq.distributionArguments" . }}}
    - {name: HOME, value: /mqctl/home}
    - {name: ERL_ZFLAGS, value: -args_file /mqctl/home/erl.args}
    {{- with include "mqctl-rabbitmq.dataVariables" . }}{{ nindent 4 . }}{{ end }}
  securityContext:
    {{- toYaml .Values.securityContext | nindent 4 }}
  resources:
    {{- include "mqctl-rabbitmq.resources" . | nindent 4 }}
  volumeMounts:
    - {name: scripts, mountPath: /mqctl/scripts, readOnly: true}
    - {name: home, mountPath: /mqctl/home, readOnly: true}
    - {name: scratch, mountPath: /tmp, subPath: tmp}
    - {name: data, mountPath: {{ include "mqctl-rabbitmq.mountPath" . }}, readOnly: true}
    {{- if (.Values.tls).betweenNodes }}
    - {name: tls, mountPath: /mqctl/tls, readOnly: true}
    {{- end }}
{{- end }}

{{- define "mqctl-rabbitmq.broker" -}}
- name: rabbitmq
  image: {{ include "mqctl-rabbitmq.image" . | quote }}
  imagePullPolicy: {{ .Values.image.pullPolicy }}
  args: [sh, /mqctl/scripts/start-broker.sh, rabbitmq-server]
  {{- with .Values.extraEnvFrom }}
  envFrom:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  env:
    {{- include "mqctl-rabbitmq.env" . | nindent 4 }}
  ports:
    {{- if include "mqctl-rabbitmq.plainListeners" . }}
    - {name: amqp, containerPort: 5672}
    {{- end }}
    {{- if include "mqctl-rabbitmq.plainManagement" . }}
    - {name: management, containerPort: 15672}
    {{- end }}
    - {name: prometheus, containerPort: {{ include "mqctl-rabbitmq.metricsPort" . }}}
    - {name: epmd, containerPort: 4369}
    - {name: dist, containerPort: 25672}
    {{- range $name, $port := include "mqctl-rabbitmq.ports" . | fromYaml }}
    - {name: {{ $name }}, containerPort: {{ $port }}}
    {{- end }}
  # There is no startup probe, and the liveness probe never queries the broker. A broker that is waiting for its peers hasn't failed:
  # killing it only restarts the wait, and it exits on its own if it gives up. The AMQP port opens once it has booted.
  {{- if .Values.livenessProbe.enabled }}
  livenessProbe:
    exec: {command: [sh, -c, 'grep -qs beam.smp /proc/[0-9]*/comm']}
    initialDelaySeconds: 60
    periodSeconds: 30
    timeoutSeconds: 30
    failureThreshold: 10
  {{- end }}
  readinessProbe:
    tcpSocket: {port: {{ if include "mqctl-rabbitmq.plainListeners" . }}amqp{{ else }}amqps{{ end }}}
    periodSeconds: 2
    timeoutSeconds: 2
    failureThreshold: 3
  lifecycle:
    preStop:
      exec:
        command: [sh, /mqctl/scripts/pre-stop.sh, {{ include "mqctl-rabbitmq.preStopLimit" . | quote }}]
  securityContext:
    {{- toYaml .Values.securityContext | nindent 4 }}
  resources:
    {{- include "mqctl-rabbitmq.resources" . | nindent 4 }}
  volumeMounts:
    - {name: data, mountPath: {{ include "mqctl-rabbitmq.mountPath" . }}}
    - {name: config, mountPath: /etc/rabbitmq, readOnly: true}
    - {name: config, mountPath: /etc/rabbitmq/conf.d, readOnly: true}
    - {name: scripts, mountPath: /mqctl/scripts, readOnly: true}
    - {name: pod, mountPath: /mqctl/pod, readOnly: true}
    - {name: home, mountPath: /mqctl/home, readOnly: true}
    - {name: scratch, mountPath: /tmp, subPath: tmp}
    - {name: scratch, mountPath: /var/log/rabbitmq, subPath: log}
    {{- if .Values.stream.brokers }}
    - {name: streams, mountPath: /mqctl/streams, readOnly: true}
    {{- end }}
    {{- with .Values.extraVolumeMounts }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
    {{- if include "mqctl-rabbitmq.tlsSecret" . }}
    - {name: tls, mountPath: /mqctl/tls, readOnly: true}
    {{- end }}
{{- end }}

{{- define "mqctl-rabbitmq.env" -}}
- {name: MQCTL_POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
# The broker and the CLI look for the Erlang cookie here, on an in-memory volume that start-gate populates.
- {name: HOME, value: /mqctl/home}
# Written by start-gate and read by every Erlang VM: the broker, rabbitmqctl, and the one that peer discovery starts.
- {name: ERL_ZFLAGS, value: -args_file /mqctl/home/erl.args}
# start-gate writes this file if the pod has an IPv6 address. The broker reads it before the files in conf.d.
- {name: RABBITMQ_CONFIG_FILE, value: /mqctl/home/ipv6.conf}
- {name: RABBITMQ_USE_LONGNAME, value: "true"}
- {name: RABBITMQ_NODENAME, value: rabbit@$(MQCTL_POD_NAME).{{ include "mqctl-rabbitmq.nodeDomain" . }}}
- {name: RABBITMQ_LOGS, value: "-"}
{{- with include "mqctl-rabbitmq.dataVariables" . }}{{ nindent 0 . }}{{ end }}
# Every CLI call starts its own VM next to the broker. One scheduler without busy waiting is enough.
- {name: RABBITMQ_CTL_ERL_ARGS, value: +S 1:1 +sbwt none{{ include "mqctl-rabbitmq.cliTlsArguments" . }}}
{{- $streams := empty .Values.stream.brokers | ternary "" "-config /mqctl/streams/$(MQCTL_POD_NAME) " }}
{{- if include "mqctl-rabbitmq.hasPortableNames" . }}
{{- $streams = print "-config /mqctl/home/stream-host " $streams }}
{{- end }}
{{- $wal := empty (include "mqctl-rabbitmq.walBytes" .) | ternary "" " -config /mqctl/home/wal" }}
# start-gate writes the username and password for the first boot on a blank volume, so `guest` is never created.
- {name: RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS, value: {{ printf "-config /mqctl/home/default-user%s%s %s%s" $wal (include "mqctl-rabbitmq.tlsArguments" .) $streams .Values.erlangArguments | trim | quote }}}
{{- with .Values.extraEnv }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* Points the broker and the scripts to a volume from another chart. It has to stay at its old path, because RabbitMQ 3.10 stores that
path with each quorum queue, and can't start the queue anywhere else. */}}
{{- define "mqctl-rabbitmq.dataVariables" -}}
{{- $path := include "mqctl-rabbitmq.mountPath" . -}}
{{- if ne $path "/var/lib/rabbitmq" -}}
- {name: MQCTL_VOLUME, value: {{ $path | quote }}}
- {name: RABBITMQ_MNESIA_BASE, value: {{ hasSuffix "/lib/rabbitmq" $path | ternary (print $path "/mnesia") $path | quote }}}
{{- end -}}
{{- end }}

{{- define "mqctl-rabbitmq.mountPath" -}}
{{ .Values.storage.mountPath | default "/var/lib/rabbitmq" }}
{{- end }}

{{- define "mqctl-rabbitmq.volumes" -}}
- name: config
  projected:
    sources:
      - configMap:
          name: {{ .Release.Name }}-config
          items:
            - {key: 10-defaults.conf, path: 10-defaults.conf}
            - {key: 20-cluster.conf, path: 20-cluster.conf}
            - {key: 90-configuration.conf, path: 90-configuration.conf}
            - {key: enabled_plugins, path: enabled_plugins}
      {{- if .Values.advancedConfiguration }}
      # Optional, so that this pod can still be recreated after a later revision drops the key.
      - configMap:
          name: {{ .Release.Name }}-config
          optional: true
          items:
            - {key: advanced.config, path: advanced.config}
      {{- end }}
      # A frozen copy of this configuration, which normally doesn't exist. The last source wins.
      {{- /* It can't have `items`, because Kubernetes rejects a path that is listed twice. That's why the volume has no
      subdirectory, and is mounted a second time as conf.d. */}}
      - configMap:
          name: {{ .Release.Name }}-mqctl-config-{{ include "mqctl-rabbitmq.checksum" . | trunc 10 }}
          optional: true
- name: scripts
  configMap:
    name: {{ .Release.Name }}-config
    items:
      - {key: start-gate.sh, path: start-gate.sh}
      - {key: peer-check.sh, path: peer-check.sh}
      - {key: peer-check.erl, path: peer-check.erl}
      - {key: start-broker.sh, path: start-broker.sh}
      - {key: stale-start.erl, path: stale-start.erl}
      - {key: brokers, path: brokers}
      - {key: pre-stop.sh, path: pre-stop.sh}
      - {key: pre-stop.erl, path: pre-stop.erl}
# Created and deleted by whoever holds pods back, such as mqctl during a recovery. The `pods` key lists one pod per line.
- name: hold
  configMap: {name: {{ .Release.Name }}-hold, optional: true}
- name: credentials
  secret:
    secretName: {{ .Values.credentials.existingSecret | quote }}
    defaultMode: 288 # 0440
    items:
      - {key: {{ .Values.credentials.usernameKey | quote }}, path: username}
      - {key: {{ .Values.credentials.passwordKey | quote }}, path: password}
      - {key: {{ .Values.credentials.erlangCookieKey | quote }}, path: erlang-cookie}
- name: pod
  downwardAPI:
    items:
      - path: stopping
        fieldRef: {fieldPath: "metadata.annotations['mqctl/stopping']"}
- name: home
  emptyDir: {medium: Memory, sizeLimit: 1Mi}
- name: scratch
  emptyDir: {}
{{- with include "mqctl-rabbitmq.tlsSecret" . }}
- name: tls
  secret:
    secretName: {{ . | quote }}
    defaultMode: 288 # 0440
{{- end }}
{{- end }}

{{/* Kubernetes would fill in the same memory request, but only in the pod. Policies also check the StatefulSet. */}}
{{- define "mqctl-rabbitmq.resources" -}}
{{- $resources := deepCopy (.Values.resources | default dict) -}}
{{- with ($resources.limits).memory -}}
{{- $_ := set $resources "requests" (merge ($resources.requests | default dict) (dict "memory" .)) -}}
{{- end -}}
{{- toYaml $resources -}}
{{- end }}

{{/* The preStop hook's timeout in seconds. The default leaves the broker 20% of the grace period to shut down, and at least 30
seconds. */}}
{{- define "mqctl-rabbitmq.preStopLimit" -}}
{{- $grace := .Values.terminationGracePeriodSeconds -}}
{{- dig "limitSeconds" (max 0 (sub $grace (max 30 (div $grace 5)))) .Values.preStop | int -}}
{{- end }}
