{{/* The brokers' client ports as YAML (`NAME: PORT`). The NetworkPolicy, routes and test use this to stay in sync with the plugin
and TLS settings. */}}
{{- define "mqctl-rabbitmq.brokerPorts" -}}
{{- range include "mqctl-rabbitmq.defaultClientPorts" . | fromYamlArray }}
{{ .name }}: {{ if eq .name "prometheus" }}{{ include "mqctl-rabbitmq.metricsPort" $ }}{{ else }}{{ .port }}{{ end }}
{{- end }}
{{- end }}

{{/* Ingress and HTTPRoute paths as YAML (`PATH: PORT`). If both WebSocket plugins use the same path, Web MQTT wins. Argument: list
ROOT MANAGEMENT_PATH. */}}
{{- define "mqctl-rabbitmq.routes" -}}
{{- $root := first . -}}
{{- $ports := include "mqctl-rabbitmq.brokerPorts" $root | fromYaml -}}
{{- $routes := dict (last .) (get $ports "management" | default (get $ports "management-tls")) -}}
{{- range $protocol := list "stomp" "mqtt" -}}
{{- with get $ports (print "web-" $protocol) | default (get $ports (print "web-" $protocol "-tls")) -}}
{{- $line := regexFind (printf `(?m)^[ \t]*web_%s\.ws_path[ \t]*=.*` $protocol) $root.Values.configuration -}}
{{- $_ := set $routes (regexFind `/[^\s'"]*` $line | default "/ws") . -}}
{{- end -}}
{{- end -}}
{{- range $path, $port := $routes }}
{{- $problem := printf "the route for %s needs port %d on the Service: add it to service.ports" $path (int $port) }}
{{ quote $path }}: {{ include "mqctl-rabbitmq.clientPortFor" (list $root $port) | required $problem }}
{{- end }}
{{- end }}

{{/* The metadata of an optional object. Argument: list ROOT NAME_SUFFIX VALUES_WITH_LABELS_AND_ANNOTATIONS. */}}
{{- define "mqctl-rabbitmq.metadata" -}}
metadata:
  name: {{ with index . 1 }}{{ (first $).Release.Name }}{{ . }}{{ else }}{{ include "mqctl-rabbitmq.fullname" (first .) }}{{ end }}
  labels:
    {{- merge (include "mqctl-rabbitmq.labels" (first .) | fromYaml) ((last .).labels | default dict) | toYaml | nindent 4 }}
  {{- with (last .).annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}

{{/* A user-defined container, with defaults for the fields that quotas and Pod Security require. Argument: list ROOT CONTAINER. */}}
{{- define "mqctl-rabbitmq.extraContainer" -}}
{{- $root := first . -}}
{{- $gate := include "mqctl-rabbitmq.startGate" $root | fromYamlArray | first -}}
{{- $container := dict "image" $gate.image "securityContext" $gate.securityContext "resources" $root.Values.extraContainerResources -}}
{{- range $key, $value := last . -}}
{{- $_ := set $container $key $value -}}
{{- end -}}
{{- list $container | toYaml -}}
{{- end }}

{{/* The default queue type that the volumes were created with. It's recorded on the PVCs so that it still applies when the values
don't specify one. If the default changed, brokers would reject clients that redeclare an existing queue without a type. */}}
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

{{/* The brokers' `default_queue_type`. With quorum, they reject QoS 1 MQTT subscriptions that use a clean session (seen on 4.0.5
and 4.3.6). At that point either type breaks some clients, so the user has to choose. */}}
{{- define "mqctl-rabbitmq.brokerQueueType" -}}
{{- $type := .Values.defaultQueueType | default (include "mqctl-rabbitmq.initialQueueType" .) -}}
{{- if and (not .Values.defaultQueueType) (eq $type "quorum") (contains "mqtt" (include "mqctl-rabbitmq.plugins" .)) -}}
{{- fail "this release defaults to quorum queues, so the brokers would reject QoS 1 MQTT subscriptions with a clean session: set defaultQueueType to classic, or to quorum if no client subscribes that way" -}}
{{- end -}}
{{- $type -}}
{{- end }}

{{/* PromQL label matchers for this release's metrics. */}}
{{- define "mqctl-rabbitmq.metricLabels" -}}
namespace='{{ .Release.Namespace }}',pod=~'{{ include "mqctl-rabbitmq.statefulSet" . }}-[0-9]+'
{{- end }}
