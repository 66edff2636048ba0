{{/* Checks that the schema can't express. Each message should say how to fix the problem. */}}
{{- define "mqctl-rabbitmq.checks" -}}
{{- if not .Values.credentials.existingSecret -}}
{{- fail "credentials.existingSecret is empty: specify a Secret in this namespace that contains the username, password and Erlang cookie (create it outside the release so that it survives an uninstall)" -}}
{{- end -}}
{{- include "mqctl-rabbitmq.checks.name" . -}}
{{- include "mqctl-rabbitmq.checks.env" . -}}
{{- include "mqctl-rabbitmq.checks.tls" . -}}
{{- include "mqctl-rabbitmq.checks.workload" . -}}
{{- $needed := add (include "mqctl-rabbitmq.preStopLimit" .) 30 -}}
{{- if lt (int .Values.terminationGracePeriodSeconds) (int $needed) -}}
{{- fail (printf "terminationGracePeriodSeconds is %d: it must be at least %d (preStop.limitSeconds plus 30 seconds for the broker to stop)" (int .Values.terminationGracePeriodSeconds) $needed) -}}
{{- end -}}
{{- end }}

{{/* A StatefulSet's name plus an 11-character hash must fit in a 63-character label. Erlang limits node names to 255 characters. */}}
{{- define "mqctl-rabbitmq.checks.name" -}}
{{- $name := include "mqctl-rabbitmq.fullname" . -}}
{{- if not (regexMatch "^[a-z]([-a-z0-9]*[a-z0-9])?$" $name) -}}
{{- fail (printf "release name `%s` is not a valid Service name: it must start with a letter and contain only lowercase letters, digits and hyphens" $name) -}}
{{- end -}}
{{- if gt (len $name) 52 -}}
{{- fail (printf "release name `%s` is %d characters long: StatefulSet names are limited to 52" $name (len $name)) -}}
{{- end -}}
{{- $node := printf "rabbit@%s-%d.%s" $name (sub .Values.replicas 1) (include "mqctl-rabbitmq.domain" .) -}}
{{- if gt (len $node) 255 -}}
{{- fail (printf "node name `%s` is %d characters long, but Erlang allows at most 255: choose a shorter release name or namespace" $node (len $node)) -}}
{{- end -}}
{{- end }}

{{/* A duplicate name in `env` is an error with server-side apply. With client-side apply, the last one silently wins. */}}
{{- define "mqctl-rabbitmq.checks.env" -}}
{{- $seen := dict -}}
{{- range list "ERL_ZFLAGS" "HOME" "MQCTL_POD_NAME" "RABBITMQ_CONFIG_FILE" "RABBITMQ_CTL_ERL_ARGS" "RABBITMQ_LOGS" "RABBITMQ_NODENAME" "RABBITMQ_USE_LONGNAME" -}}
{{- $_ := set $seen . "is set by the chart" -}}
{{- end -}}
{{- range list "RABBITMQ_DEFAULT_PASS" "RABBITMQ_DEFAULT_USER" "RABBITMQ_ERLANG_COOKIE" -}}
{{- $_ := set $seen . "comes from credentials.existingSecret" -}}
{{- end -}}
{{- $_ := set $seen "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS" "is set by the chart: use erlangArguments" -}}
{{- range .Values.extraEnv -}}
{{- if hasKey $seen .name -}}
{{- fail (printf "extraEnv: `%s` %s" .name (get $seen .name)) -}}
{{- end -}}
{{- $_ := set $seen .name "is listed twice" -}}
{{- end -}}
{{- end }}
