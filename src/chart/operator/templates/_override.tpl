{{/* The operator merges this into its own pod spec. It's the built-in chart's pod, minus what the operator provides: the service
account, configuration files and data location. */}}
{{- define "mqctl-rabbitmq.podOverride" -}}
{{- $pod := omit (include "mqctl-rabbitmq.pod" . | fromYaml) "serviceAccountName" "automountServiceAccountToken" -}}
{{- $gate := first $pod.initContainers -}}
{{- $broker := first $pod.containers -}}

{{- range concat $pod.initContainers $pod.containers -}}
{{- $_ := set . "resources" (include "mqctl-rabbitmq.quantities" .resources | fromJson) -}}
{{- $mounts := list -}}
{{- range .volumeMounts -}}
{{- if eq .name "data" -}}
{{- $_ := set . "name" "persistence" -}}
{{- $_ := set . "mountPath" (eq .mountPath "/var/lib/rabbitmq" | ternary "/var/lib/rabbitmq/mnesia/" .mountPath) -}}
{{- end -}}
{{- if ne .name "config" }}{{ $mounts = append $mounts . }}{{ end -}}
{{- end -}}
{{- if $mounts }}{{ $_ := set . "volumeMounts" $mounts }}{{ end -}}
{{- end -}}

{{- /* By default, the operator mounts a generated cookie, which is deleted along with the RabbitmqCluster. */ -}}
{{- $cookie := dict "key" .Values.credentials.erlangCookieKey "path" ".erlang.cookie" -}}
{{- $secret := dict "secretName" .Values.credentials.existingSecret "items" (list $cookie) -}}
{{- $volumes := list (dict "name" "erlang-cookie-secret" "secret" $secret) -}}
{{- range $pod.volumes -}}
{{- if eq .name "scripts" }}{{ $_ := unset .configMap "items" }}{{ end -}}
{{- if ne .name "config" }}{{ $volumes = append $volumes . }}{{ end -}}
{{- end -}}
{{- $_ := set $pod "volumes" $volumes -}}

{{- /* The operator swaps these variables into the first three positions, which would break the order that ours rely on. */ -}}
{{- $first := list (dict "name" "MY_POD_NAME") (dict "name" "MY_POD_NAMESPACE") (dict "name" "K8S_SERVICE_NAME") -}}
{{- $_ := set $broker "env" (concat $first $broker.env) -}}

{{- /* The operator's startup probe kills a broker that has waited five minutes for its peers. It cannot be removed. */ -}}
{{- $_ := set $broker "startupProbe" (dict "exec" (dict "command" (list "true")) "periodSeconds" 2 "timeoutSeconds" 30 "failureThreshold" 1000) -}}

{{- $name := printf "$(MQCTL_POD_NAME).%s" (include "mqctl-rabbitmq.domain" .) -}}
{{- $dns := pick $gate "image" "imagePullPolicy" "securityContext" "resources" -}}
{{- $_ := merge $dns (dict "name" "await-dns" "command" (list "sh" "/mqctl/scripts/await-dns.sh" $name "$(MQCTL_POD_IP)")) -}}
{{- $_ := merge $dns (dict "env" (slice $gate.env 0 2) "volumeMounts" (slice $gate.volumeMounts 0 1)) -}}
{{- $_ := set $pod "initContainers" (concat (initial $pod.initContainers) (list $dns (last $pod.initContainers))) -}}

{{- /* Platforms that assign IDs reject the operator's user ID, and only an empty context removes it. */ -}}
{{- if not (hasKey $pod.securityContext "runAsUser") }}{{ $_ := set $pod "securityContext" dict }}{{ end -}}
{{- toYaml $pod -}}
{{- end }}

{{/* The operator configures peer discovery and the TLS listeners. Later lines override earlier ones. */}}
{{- define "mqctl-rabbitmq.additionalConfig" -}}
{{- $plain := set (deepCopy .Values) "tls" dict -}}
{{ include "mqctl-rabbitmq.config.defaults" (dict "Values" $plain "Release" .Release) }}
{{- range include "mqctl-rabbitmq.config.cluster" . | splitList "\n" }}
{{- if hasPrefix "disk_free_limit" . }}
{{ . }}
{{- end }}
{{- end }}
{{- if include "mqctl-rabbitmq.tlsSecret" . }}
prometheus.tcp.port = 15692
{{- if include "mqctl-rabbitmq.plainManagement" . }}
management.tcp.port = 15672
{{- end }}
{{- end }}
{{ .Values.configuration }}
{{- end }}

{{/* The operator only opens ports for plugins that are listed explicitly, not for their dependencies. */}}
{{- define "mqctl-rabbitmq.additionalPlugins" -}}
{{- $plugins := include "mqctl-rabbitmq.plugins" . | splitList "," | compact -}}
{{- range $plugin, $needed := dict "web_mqtt" "mqtt" "web_stomp" "stomp" "stream_management" "stream" -}}
{{- if has (print "rabbitmq_" $plugin) $plugins }}{{ $plugins = append $plugins (print "rabbitmq_" $needed) }}{{ end -}}
{{- end -}}
{{- without (uniq $plugins) "rabbitmq_management" "rabbitmq_prometheus" | toJson -}}
{{- end }}

{{/* Resources as JSON. Unlike a pod, a RabbitmqCluster rejects a number such as `cpu: 0.5`. */}}
{{- define "mqctl-rabbitmq.quantities" -}}
{{- $resources := deepCopy (. | default dict) -}}
{{- range $list := pick $resources "requests" "limits" -}}
{{- range $name, $amount := $list }}{{ $_ := set $list $name (toJson $amount | trimAll "\"") }}{{ end -}}
{{- end -}}
{{- toJson $resources -}}
{{- end }}
