{{/* `plugins` and `extraPlugins`, with commas between them. */}}
{{- define "mqctl-rabbitmq.plugins" -}}
{{ concat (.Values.plugins | default list) (.Values.extraPlugins | default list) | uniq | join "," }}
{{- end }}

{{/* The ports that plugins and TLS open, as YAML: `NAME: PORT`. A plugin also starts the plugins that it depends on. */}}
{{- define "mqctl-rabbitmq.ports" -}}
{{- $plugins := include "mqctl-rabbitmq.plugins" . -}}
{{- $tls := include "mqctl-rabbitmq.tlsSecret" . -}}
{{- if $tls }}
amqps: 5671
{{- end }}
{{- if and $tls (regexMatch `_management\b` $plugins) }}
management-tls: 15671
{{- end }}
{{- if regexMatch `rabbitmq_(web_)?mqtt` $plugins }}
mqtt: 1883
{{ if $tls }}mqtts: 8883{{ end }}
{{- end }}
{{- if regexMatch `rabbitmq_(web_)?stomp` $plugins }}
stomp: 61613
{{ if $tls }}stomps: 61614{{ end }}
{{- end }}
{{- if regexMatch `rabbitmq_stream(_management)?\b` $plugins }}
stream: 5552
{{ if $tls }}streams: 5551{{ end }}
{{- end }}
{{- if contains "rabbitmq_web_mqtt" $plugins }}
web-mqtt: 15675
{{- end }}
{{- if contains "rabbitmq_web_stomp" $plugins }}
web-stomp: 15674
{{- end }}
{{- end }}

{{- define "mqctl-rabbitmq.tlsSecret" -}}
{{ get (.Values.tls | default dict) "existingSecret" }}
{{- end }}

{{/* The TLS listeners in rabbitmq.conf. A listener in `configuration` replaces the chart's one for that protocol, because
a broker does not start with two listeners on one port. */}}
{{- define "mqctl-rabbitmq.config.tls" -}}
{{- $ports := include "mqctl-rabbitmq.ports" . | fromYaml -}}
ssl_options.certfile = /mqctl/tls/tls.crt
ssl_options.keyfile = /mqctl/tls/tls.key
# Clients log in with a password and need no certificate.
ssl_options.verify = verify_none
{{- range $name, $prefix := dict "amqps" "" "mqtts" "mqtt." "stomps" "stomp." "streams" "stream." }}
{{- if and (hasKey $ports $name) (not (regexMatch (printf `(?m)^[ \t]*%slisteners\.ssl` $prefix) $.Values.configuration)) }}
{{ $prefix }}listeners.ssl.default = {{ get $ports $name }}
{{- end }}
{{- end }}
{{- if hasKey $ports "management-tls" }}
# Without this line, the TLS listener would replace the plain one.
management.tcp.port = 15672
management.ssl.port = 15671
management.ssl.certfile = /mqctl/tls/tls.crt
management.ssl.keyfile = /mqctl/tls/tls.key
{{- end }}
{{- end }}
