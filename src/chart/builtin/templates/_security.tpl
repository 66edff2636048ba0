{{/* The security context of every pod. A platform that assigns user and group ids rejects the image's own id, 999.
Other ids were chosen by the user, and stay. */}}
{{- define "mqctl-rabbitmq.podSecurityContext" -}}
{{- $context := deepCopy (.Values.podSecurityContext | default dict) -}}
{{- $mode := .Values.userIds | default "auto" -}}
{{- if or (eq $mode "assigned") (and (eq $mode "auto") (.Capabilities.APIVersions.Has "security.openshift.io/v1")) -}}
{{- range $key := list "runAsUser" "runAsGroup" "fsGroup" -}}
{{- if eq (get $context $key | toString) "999" -}}
{{- $_ := unset $context $key -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- toYaml $context -}}
{{- end }}
