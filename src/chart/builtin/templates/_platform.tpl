{{/* The ports of the Service for clients, as YAML: `NAME: PORT`. With them, the NetworkPolicy, the routes and the test
follow every plugin and TLS setting. */}}
{{- define "mqctl-rabbitmq.servicePorts" -}}
{{- range include "mqctl-rabbitmq.clientPorts" . | fromYamlArray }}
{{ .name }}: {{ .port }}
{{- end }}
{{- end }}

{{/* The routes of the Ingress and the HTTPRoute, as YAML: `PATH: PORT`. If both WebSocket plugins have the same path,
Web MQTT gets it. Argument: list ROOT MANAGEMENT_PATH. */}}
{{- define "mqctl-rabbitmq.routes" -}}
{{- $root := first . -}}
{{- $ports := include "mqctl-rabbitmq.servicePorts" $root | fromYaml -}}
{{- $routes := dict (last .) (get $ports "management" | default (get $ports "management-tls")) -}}
{{- range $protocol := list "stomp" "mqtt" -}}
{{- with get $ports (print "web-" $protocol) | default (get $ports (print "web-" $protocol "-tls")) -}}
{{- $line := regexFind (printf `(?m)^[ \t]*web_%s\.ws_path[ \t]*=.*` $protocol) $root.Values.configuration -}}
{{- $_ := set $routes (regexFind `/[^\s'"]*` $line | default "/ws") . -}}
{{- end -}}
{{- end -}}
{{- toYaml $routes -}}
{{- end }}

{{/* The metadata of an optional object. Argument: list ROOT NAME_SUFFIX VALUES_WITH_LABELS_AND_ANNOTATIONS. */}}
{{- define "mqctl-rabbitmq.metadata" -}}
metadata:
  name: {{ (first .).Release.Name }}{{ index . 1 }}
  labels:
    {{- merge (include "mqctl-rabbitmq.labels" (first .) | fromYaml) ((last .).labels | default dict) | toYaml | nindent 4 }}
  {{- with (last .).annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}

{{/* A container of the user, with the fields that quotas and Pod Security require. Argument: list ROOT CONTAINER. */}}
{{- define "mqctl-rabbitmq.extraContainer" -}}
{{- $root := first . -}}
{{- $gate := include "mqctl-rabbitmq.startGate" $root | fromYamlArray | first -}}
{{- $container := dict "image" $gate.image "securityContext" $gate.securityContext "resources" $root.Values.extraContainerResources -}}
{{- range $key, $value := last . -}}
{{- $_ := set $container $key $value -}}
{{- end -}}
{{- list $container | toYaml -}}
{{- end }}

{{/* The default queue type with which the volumes were created. The claims record it, so that it also holds for values
that name none: a broker refuses a client that declares an existing queue without a type once the default is another. */}}
{{- define "mqctl-rabbitmq.initialQueueType" -}}
{{- if .Values.initialQueueType -}}
{{- .Values.initialQueueType -}}
{{- else -}}
{{- $claim := printf "%s-%s-0" (include "mqctl-rabbitmq.claimTemplate" .) (include "mqctl-rabbitmq.statefulSet" .) -}}
{{- with lookup "v1" "PersistentVolumeClaim" .Release.Namespace $claim -}}
{{- dig "metadata" "annotations" "mqctl/initial-queue-type" "classic" . -}}
{{- else -}}
{{- .Values.defaultQueueType | default "classic" -}}
{{- end -}}
{{- end -}}
{{- end }}

{{/* `default_queue_type` of the brokers. With quorum, they refuse MQTT subscriptions with QoS 1 and a clean session (seen on
4.0.5 and 4.3.6). Either type then fails some clients, so the user has to choose. */}}
{{- define "mqctl-rabbitmq.brokerQueueType" -}}
{{- $type := .Values.defaultQueueType | default (include "mqctl-rabbitmq.initialQueueType" .) -}}
{{- if and (not .Values.defaultQueueType) (eq $type "quorum") (contains "mqtt" (include "mqctl-rabbitmq.plugins" .)) -}}
{{- fail "quorum is the default queue type of this release, so the brokers refuse MQTT subscriptions with QoS 1 and a clean session: set defaultQueueType to classic, or to quorum if no client subscribes like that" -}}
{{- end -}}
{{- $type -}}
{{- end }}

{{/* The labels of this release's metrics, for PromQL. */}}
{{- define "mqctl-rabbitmq.metricLabels" -}}
namespace='{{ .Release.Namespace }}',pod=~'{{ include "mqctl-rabbitmq.statefulSet" . }}-[0-9]+'
{{- end }}
