{{/* `plugins` and `extraPlugins` as a comma-separated list. */}}
{{- define "mqctl-rabbitmq.plugins" -}}
{{ concat (.Values.plugins | default list) (.Values.extraPlugins | default list) | uniq | join "," }}
{{- end }}

{{/* The ports opened by plugins and TLS, as YAML (`NAME: PORT`). Enabling a plugin also enables its dependencies. */}}
{{- define "mqctl-rabbitmq.ports" -}}
{{- $plugins := include "mqctl-rabbitmq.plugins" . -}}
{{- $tls := include "mqctl-rabbitmq.tlsSecret" . -}}
{{- $plain := include "mqctl-rabbitmq.plainListeners" . -}}
{{- if $tls }}
amqps: 5671
{{- end }}
{{- if and $tls (regexMatch `_management\b` $plugins) }}
management-tls: 15671
{{- end }}
{{- if regexMatch `rabbitmq_(web_)?mqtt` $plugins }}
{{ if $plain }}mqtt: 1883{{ end }}
{{ if $tls }}mqtts: 8883{{ end }}
{{- end }}
{{- if regexMatch `rabbitmq_(web_)?stomp` $plugins }}
{{ if $plain }}stomp: 61613{{ end }}
{{ if $tls }}stomps: 61614{{ end }}
{{- end }}
{{- if regexMatch `rabbitmq_stream(_management)?\b` $plugins }}
{{ if $plain }}stream: 5552{{ end }}
{{ if $tls }}streams: 5551{{ end }}
{{- end }}
{{- if contains "rabbitmq_web_mqtt" $plugins }}
{{ if $plain }}web-mqtt: 15675{{ end }}
{{ if $tls }}web-mqtt-tls: 15676{{ end }}
{{- end }}
{{- if contains "rabbitmq_web_stomp" $plugins }}
{{ if $plain }}web-stomp: 15674{{ end }}
{{ if $tls }}web-stomp-tls: 15673{{ end }}
{{- end }}
{{- end }}

{{/* The client Service's ports. */}}
{{- define "mqctl-rabbitmq.clientPorts" -}}
{{- if include "mqctl-rabbitmq.plainListeners" . }}
- {name: amqp, port: 5672, targetPort: amqp}
{{- end }}
{{- if include "mqctl-rabbitmq.plainManagement" . }}
- {name: management, port: 15672, targetPort: management}
{{- end }}
- {name: prometheus, port: 15692, targetPort: prometheus}
{{- $taken := list }}
{{- range .Values.service.extraPorts }}
{{- $taken = concat $taken (list .name (int .port)) }}
- {name: {{ .name }}, port: {{ int .port }}, targetPort: {{ int .port }}}
{{- end }}
{{- range $name, $port := include "mqctl-rabbitmq.ports" . | fromYaml }}
{{- if not (or (has $name $taken) (has (int $port) $taken)) }}
- {name: {{ $name }}, port: {{ $port }}, targetPort: {{ $port }}}
{{- end }}
{{- end }}
{{- end }}
