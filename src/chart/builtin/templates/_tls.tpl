{{- define "mqctl-rabbitmq.tlsSecret" -}}
{{ get (.Values.tls | default dict) "existingSecret" }}
{{- end }}

{{/* Non-empty if clients can connect without TLS. */}}
{{- define "mqctl-rabbitmq.plainListeners" -}}
{{ if dig "plainListeners" true (.Values.tls | default dict) }}true{{ end }}
{{- end }}

{{/* Non-empty if port 15672 is open. An Ingress or Gateway terminates TLS and forwards plain HTTP. */}}
{{- define "mqctl-rabbitmq.plainManagement" -}}
{{ if or (include "mqctl-rabbitmq.plainListeners" .) (.Values.ingress).enabled (.Values.httpRoute).enabled }}true{{ end }}
{{- end }}

{{/* The argument that every Erlang VM needs to connect to a broker when `tls.betweenNodes` is set. start-gate writes the file. It
can't go in ERL_ZFLAGS, because peer discovery also passes it to the VM it starts, and Erlang rejects the duplicate. */}}
{{- define "mqctl-rabbitmq.distributionArguments" -}}
{{ if (.Values.tls).betweenNodes }} -ssl_dist_optfile /mqctl/home/distribution.config{{ end }}
{{- end }}

{{- define "mqctl-rabbitmq.cliTlsArguments" -}}
{{ with include "mqctl-rabbitmq.distributionArguments" . }}{{ . }} -run file eval /mqctl/home/load-tls.erl{{ end }}
{{- end }}

{{/* Makes Erlang check for a renewed certificate every 10 seconds instead of every 2 minutes. */}}
{{- define "mqctl-rabbitmq.tlsArguments" -}}
{{ if include "mqctl-rabbitmq.tlsSecret" . }} -ssl ssl_pem_cache_clean 10000{{ end }}
{{- include "mqctl-rabbitmq.distributionArguments" . }}
{{- end }}

{{- define "mqctl-rabbitmq.checks.tls" -}}
{{- $needsCertificate := or (.Values.tls).betweenNodes (not (include "mqctl-rabbitmq.plainListeners" .)) -}}
{{- if and $needsCertificate (not (include "mqctl-rabbitmq.tlsSecret" .)) -}}
{{- fail "tls.existingSecret is empty: tls.betweenNodes=true and tls.plainListeners=false need a Secret with a certificate" -}}
{{- end -}}
{{- if not (include "mqctl-rabbitmq.plainListeners" .) -}}
{{- with regexFind `(?m)^[ \t]*((\w+\.)?listeners\.tcp\.\w+|(management|web_\w+)\.tcp\.port)` .Values.configuration -}}
{{- fail (printf "tls.plainListeners is false, but `configuration` opens a non-TLS port: remove %s" (trim .)) -}}
{{- end -}}
{{- if and (include "mqctl-rabbitmq.clientPortFor" (list . 5672)) (not (include "mqctl-rabbitmq.clientPortFor" (list . 5671))) -}}
{{- fail "tls.plainListeners is false, so clients need port 5671 on the Service: add it to service.ports" -}}
{{- end -}}
{{- if and (include "mqctl-rabbitmq.plainManagement" .) (ne .Values.service.type "ClusterIP") -}}
{{- fail "tls.plainListeners is false, but the Service would expose the non-TLS port used by the Ingress or HTTPRoute: set service.type to ClusterIP" -}}
{{- end -}}
{{- end -}}
{{- end }}

{{/* The listeners in rabbitmq.conf. A TLS listener in `configuration` replaces the chart's listener for that protocol, because a
broker won't start with two listeners on the same port. */}}
{{- define "mqctl-rabbitmq.config.tls" -}}
{{- $ports := include "mqctl-rabbitmq.ports" . | fromYaml -}}
{{- $plain := include "mqctl-rabbitmq.plainListeners" . -}}
ssl_options.certfile = /mqctl/tls/tls.crt
ssl_options.keyfile = /mqctl/tls/tls.key
# Clients log in with a password and don't need a certificate.
ssl_options.verify = verify_none
{{- range $name, $prefix := dict "amqps" "" "mqtts" "mqtt." "stomps" "stomp." "streams" "stream." }}
{{- if and (hasKey $ports $name) (not (regexMatch (printf `(?m)^[ \t]*%slisteners\.ssl` $prefix) $.Values.configuration)) }}
{{ $prefix }}listeners.ssl.default = {{ get $ports $name }}
{{- end }}
{{- if and (hasKey $ports $name) (not $plain) }}
{{ $prefix }}listeners.tcp = none
{{- end }}
{{- end }}
{{- if and (hasKey $ports "management-tls") (include "mqctl-rabbitmq.plainManagement" .) }}
# Without this line, the TLS listener would replace the plain one.
management.tcp.port = 15672
{{- end }}
{{- range $name, $prefix := dict "management-tls" "management" "web-mqtt-tls" "web_mqtt" "web-stomp-tls" "web_stomp" }}
{{- if hasKey $ports $name }}
{{ $prefix }}.ssl.port = {{ get $ports $name }}
{{ $prefix }}.ssl.certfile = /mqctl/tls/tls.crt
{{ $prefix }}.ssl.keyfile = /mqctl/tls/tls.key
{{- if and (not $plain) (hasPrefix "web" $name) }}
{{ $prefix }}.tcp.listener = none
{{- end }}
{{- end }}
{{- end }}
{{- end }}
