{{/* Converts a Kubernetes quantity such as 512Mi or 1.5G to bytes. */}}
{{- define "mqctl-rabbitmq.bytes" -}}
{{- $number := regexFind "^[0-9.]+" . -}}
{{- $unit := trimPrefix $number . -}}
{{- $size := dict "" 1.0 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "Ki" 1024.0 "Mi" 1048576.0 "Gi" 1073741824.0 "Ti" 1099511627776.0 "Pi" 1125899906842624.0 -}}
{{- mulf (float64 $number) (get $size $unit) | int64 -}}
{{- end }}

{{/* The size at which the quorum queue write-ahead log rolls over: 1/16 of the memory limit, capped at RabbitMQ's default of 512
MiB. Empty if there is no limit. The broker keeps the whole log in memory, and several logs while flushing. If the memory
alarm goes off first, the blocked publishers never fill the log, and the alarm never clears. */}}
{{- define "mqctl-rabbitmq.walBytes" -}}
{{- with (.Values.resources.limits | default dict).memory -}}
{{- min (div (include "mqctl-rabbitmq.bytes" . | int64) 16) 536870912 -}}
{{- end -}}
{{- end }}

{{/* True if `configuration` sets PREFIX.absolute or PREFIX.relative. When both are set, 3.10 uses the relative limit and 4.x the
absolute one, regardless of order, so the chart has to omit its own line. Argument: list ROOT PREFIX. */}}
{{- define "mqctl-rabbitmq.config.limitIsSet" -}}
{{- regexMatch (printf `(?m)^[ \t]*%s\.(absolute|relative)[ \t]*=` (last .)) (first .).Values.configuration -}}
{{- end }}

{{/* The first part of rabbitmq.conf. Changing it, even a comment, triggers a rolling restart. */}}
{{- define "mqctl-rabbitmq.config.defaults" -}}
# Written by the chart; `configuration` of the values is read after it and wins.
log.console = true
# New queues go where the fewest leaders are, not to the node of the client.
queue_leader_locator = balanced
{{- if regexMatch `^3\.[6-9]\b` .Values.image.tag }}
{{- fail "this chart needs RabbitMQ 3.10 or later: choose a newer image tag" }}
{{- end }}
{{- if eq (include "mqctl-rabbitmq.brokerQueueType" .) "quorum" }}
{{- if regexMatch `^3\.(1[0-2]|13\.[0-2])\b` .Values.image.tag }}
{{- fail "quorum as the default queue type needs RabbitMQ 3.13.3 or later: set defaultQueueType to classic" }}
{{- end }}
default_queue_type = quorum
{{- end }}
{{- range .Values.stream.brokers }}
{{- /* The checksum includes these lines, so that a new address restarts the brokers. */}}
# Advertised for streams: {{ omit . "annotations" | toJson }}
{{- end }}
{{- $limits := .Values.resources.limits | default dict }}
{{- with $limits.memory }}
# The broker would take the machine's memory for its own. 80 % of the container's limit, as the CLI,
# the page cache and the garbage collector need the rest.
total_memory_available_override_value = {{ div (mul (include "mqctl-rabbitmq.bytes" . | int64) 8) 10 }}
{{- end }}
{{- with include "mqctl-rabbitmq.walBytes" . }}
# RabbitMQ 4.3 ignores this line. start-gate gives it the same size under its new key.
raft.wal_max_size_bytes = {{ . }}
{{- end }}
{{- if ne (include "mqctl-rabbitmq.config.limitIsSet" (list . "vm_memory_high_watermark")) "true" }}
vm_memory_high_watermark.relative = 0.6
{{- end }}
{{- if and .Values.diskFreeLimit (ne (include "mqctl-rabbitmq.config.limitIsSet" (list . "disk_free_limit")) "true") }}
disk_free_limit.absolute = {{ .Values.diskFreeLimit }}
{{- end }}
{{- if include "mqctl-rabbitmq.tlsSecret" . }}
{{ include "mqctl-rabbitmq.config.tls" . }}
{{- end }}
{{- end }}

{{/* The second part of rabbitmq.conf: settings that depend on the broker count or volume size. It's excluded from the checksum so
that scaling and resizing don't restart any pods. Existing members pick it up on their next start, and only need the peer list
on their first. */}}
{{- define "mqctl-rabbitmq.config.cluster" -}}
cluster_formation.peer_discovery_backend = classic_config
{{- range $i := until (int .Values.replicas) }}
cluster_formation.classic_config.nodes.{{ add $i 1 }} = rabbit@{{ include "mqctl-rabbitmq.fullname" $ }}-{{ $i }}.{{ include "mqctl-rabbitmq.nodeDomain" $ }}
{{- end }}
cluster_formation.target_cluster_size_hint = {{ int .Values.replicas }}
{{- if ge (int .Values.replicas) 3 }}
# Mnesia only; Khepri ignores it. The minority pauses and resumes automatically, so it never accepts anything
# the majority doesn't know about. `ignore` leaves two sides to be merged by hand, and `autoheal` discards
# one side's messages. Not set for two brokers, where losing one would pause the other.
cluster_partition_handling = pause_minority
{{- end }}
{{- if not (or .Values.diskFreeLimit (eq (include "mqctl-rabbitmq.config.limitIsSet" (list . "disk_free_limit")) "true")) }}
disk_free_limit.absolute = {{ min (div (include "mqctl-rabbitmq.bytes" .Values.storage.size | int64) 8) 4294967296 }}
{{- end }}
{{- end }}

{{/* Every broker's node name, one per line, for peer-check. */}}
{{- define "mqctl-rabbitmq.config.brokers" -}}
{{- range $i := until (int .Values.replicas) -}}
rabbit@{{ include "mqctl-rabbitmq.statefulSet" $ }}-{{ $i }}.{{ include "mqctl-rabbitmq.nodeDomain" $ }}
{{ end -}}
{{- end }}

{{- define "mqctl-rabbitmq.config.plugins" -}}
[{{ include "mqctl-rabbitmq.plugins" . }}].
{{- end }}

{{- define "mqctl-rabbitmq.checksum" -}}
{{- $plugins := include "mqctl-rabbitmq.config.plugins" . -}}
{{- list (include "mqctl-rabbitmq.config.defaults" .) $plugins .Values.configuration .Values.advancedConfiguration | toJson | sha256sum -}}
{{- end }}
