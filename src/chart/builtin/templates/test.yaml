{{- $pod := include "mqctl-rabbitmq.pod" . | fromYaml }}
{{- $ports := include "mqctl-rabbitmq.brokerPorts" . | fromYaml }}
{{- $port := $ports.amqp | default $ports.amqps | toString }}
{{- $labels := omit .Values.podLabels "app.kubernetes.io/instance" }}
{{- range $key, $_ := .Values.selectorLabels }}{{ $labels = omit $labels $key }}{{ end }}
apiVersion: v1
kind: Pod
metadata:
  name: {{ .Release.Name }}-test
  # With the brokers' labels, the Services, the disruption budget and mqctl would count this pod as a broker.
  labels:
    {{- merge (dict "mqctl/client-of" .Release.Name) $labels | toYaml | nindent 4 }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  restartPolicy: Never
  {{- pick $pod "serviceAccountName" "automountServiceAccountToken" "enableServiceLinks" "imagePullSecrets" "securityContext" "priorityClassName" "nodeSelector" "tolerations" | toYaml | nindent 2 }}
  containers:
    - name: test
      {{- pick (first $pod.containers) "image" "imagePullPolicy" "securityContext" | toYaml | nindent 6 }}
      command: [erl, +S, "1:1", +Q, "1024", -noshell, -eval, {{ .Files.Get "files/test.erl" | splitList "\nrun() ->" | last | quote }}, -extra]
      args:
        - {{ quote $port }}
        {{- /* The test uses the same port for every host. */}}
        {{- if eq (include "mqctl-rabbitmq.clientPortFor" (list . $port)) $port }}
        - {{ include "mqctl-rabbitmq.fullname" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
        {{- end }}
        {{- range until (int .Values.replicas) }}
        - {{ include "mqctl-rabbitmq.fullname" $ }}-{{ . }}.{{ include "mqctl-rabbitmq.domain" $ }}
        {{- end }}
      resources: {{ toJson .Values.extraContainerResources }}
      # Some admission policies require probes.
      livenessProbe: {exec: {command: ["true"]}, timeoutSeconds: 10}
      readinessProbe: {exec: {command: ["true"]}, timeoutSeconds: 10}
      volumeMounts: [{name: credentials, mountPath: /mqctl/credentials, readOnly: true}]
  volumes:
    - name: credentials
      secret:
        secretName: {{ .Values.credentials.existingSecret | quote }}
        items:
          - {key: {{ .Values.credentials.usernameKey | quote }}, path: username}
          - {key: {{ .Values.credentials.passwordKey | quote }}, path: password}
