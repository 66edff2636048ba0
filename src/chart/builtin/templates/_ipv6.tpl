{{/* The HTTP listeners that start-gate opens for IPv6, such as `management.tcp management.ssl`. An address would turn on
a listener that is off, and would conflict with a listener that the user has configured in another way. */}}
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
