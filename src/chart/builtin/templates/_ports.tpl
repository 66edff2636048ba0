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

{{/* The port that the brokers serve metrics on. If a setting is repeated, the last one wins. */}}
{{- define "mqctl-rabbitmq.metricsPort" -}}
{{- $lines := regexFindAll `(?m)^[ \t]*prometheus\.tcp\.port[ \t]*=[ \t]*[0-9]+` (.Values.configuration | default "") -1 -}}
{{- last $lines | default "15692" | regexFind "[0-9]+$" -}}
{{- end }}

{{/* The client Service's ports, unless `service.ports` is set. */}}
{{- define "mqctl-rabbitmq.defaultClientPorts" -}}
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

{{/* The client Service's ports. */}}
{{- define "mqctl-rabbitmq.clientPorts" -}}
{{- $service := .Values.service }}
{{- if $service.ports }}
{{- $taken := list }}
{{- range concat $service.ports ($service.extraPorts | default list) }}
{{- if or (has .name $taken) (has (int .port) $taken) }}
{{- fail (printf "service.ports and service.extraPorts list `%s` or port %d twice: remove one entry" .name (int .port)) }}
{{- end }}
{{- $taken = concat $taken (list .name (int .port)) }}
- {{ merge (dict "targetPort" (.targetPort | default .port)) . | toJson }}
{{- end }}
{{- else }}
{{- include "mqctl-rabbitmq.defaultClientPorts" . }}
{{- end }}
{{- end }}

{{/* The client Service's port that leads to a broker's port, or nothing if there is none. Argument: list ROOT PORT. */}}
{{- define "mqctl-rabbitmq.clientPortFor" -}}
{{- if (first .).Values.service.ports -}}
{{- $matches := list -}}
{{- range include "mqctl-rabbitmq.clientPorts" (first .) | fromYamlArray -}}
{{- if eq (int .targetPort) (int (last $)) }}{{ $matches = append $matches .port }}{{ end -}}
{{- end -}}
{{- first $matches | default "" -}}
{{- else -}}
{{- last . -}}
{{- end -}}
{{- end }}

{{/* The headless Service's ports. Their names appear in SRV records, so they follow `service.ports`. */}}
{{- define "mqctl-rabbitmq.headlessPorts" -}}
{{- $ports := merge (dict "epmd" 4369 "dist" 25672) (include "mqctl-rabbitmq.brokerPorts" . | fromYaml) }}
{{- $taken := list }}
{{- range .Values.service.ports }}
{{- $target := .targetPort | default .port | int }}
{{- if and (has $target (list 4369 25672 5672 5671 15672)) (not (has $target $taken)) }}
{{- $taken = concat $taken (list .name $target) }}
- {name: {{ quote .name }}, port: {{ $target }}, targetPort: {{ $target }}}
{{- end }}
{{- end }}
{{- $names := list "epmd" "dist" }}
{{- if include "mqctl-rabbitmq.plainListeners" . }}{{ $names = append $names "amqp" }}{{ end }}
{{- if include "mqctl-rabbitmq.plainManagement" . }}{{ $names = append $names "management" }}{{ end }}
{{- /* Another chart's ServiceMonitor may select both Services, and would then count every metric twice. */}}
{{- if or .Values.serviceMonitor.enabled (not .Values.service.ports) }}{{ $names = append $names "prometheus" }}{{ end }}
{{- range $names }}
{{- if not (or (has . $taken) (has (get $ports . | int) $taken)) }}
- {name: {{ . }}, port: {{ get $ports . }}, targetPort: {{ . }}}
{{- end }}
{{- end }}
{{- end }}
