{{/* The HTTP listeners that start-gate binds to IPv6, such as `management.tcp management.ssl`. Skips listeners that are disabled
or that the user configured another way, because setting an address would enable them or cause a conflict. */}}
{{- define "mqctl-rabbitmq.httpListeners" -}}
{{- $config := printf "%s\n%s" (include "mqctl-rabbitmq.config.defaults" .) (.Values.configuration | default "") -}}
{{- $listeners := list -}}
{{- range $plugin := list "management" "prometheus" "web_mqtt" "web_stomp" -}}
{{- $line := printf `(?m)^[ \t]*%s\.` $plugin -}}
{{- $hasTls := regexMatch (print $line `ssl\.port`) $config -}}
{{- $hasOnlyTls := and $hasTls (eq $plugin "management") (not (regexMatch (print $line `tcp\.`) $config)) -}}
{{- if contains $plugin (include "mqctl-rabbitmq.plugins" $) -}}
{{- if not (or $hasOnlyTls (regexMatch (print $line `(tcp\.)?listener`) $config)) -}}
{{- $listeners = append $listeners (print $plugin ".tcp") -}}
{{- end -}}
{{- if $hasTls -}}
{{- $listeners = append $listeners (print $plugin ".ssl") -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- join " " $listeners -}}
{{- end }}
