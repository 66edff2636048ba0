{{/* The security context for all pods. Platforms that assign user and group IDs reject the image's own ID, 999. Any other ID was
chosen by the user, so it's kept. */}}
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
