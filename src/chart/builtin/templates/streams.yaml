{{- /* Stream clients ask any broker for the leader's address and then connect to it, so each broker needs its own address. */}}
{{- with .Values.stream.brokers }}
{{- $stream := $.Values.stream }}
{{- $ports := pick (include "mqctl-rabbitmq.brokerPorts" $ | fromYaml) "stream" "streams" }}
{{- if not $ports }}
{{- fail "stream.brokers needs the stream plugin: add rabbitmq_stream to the plugins" }}
{{- end }}
{{- if lt (len .) (int $.Values.replicas) }}
{{- fail (printf "stream.brokers needs an entry for each of the %d brokers, but has %d" (int $.Values.replicas) (len .)) }}
{{- end }}
apiVersion: v1
kind: ConfigMap
{{ include "mqctl-rabbitmq.metadata" (list $ "-streams" dict) }}
data:
  {{- range $i, $broker := . }}
  {{ include "mqctl-rabbitmq.statefulSet" $ }}-{{ $i }}.config: |
    {{- if .host }}
    [{rabbitmq_stream, [{advertised_host, <<"{{ .host }}">>}, {advertised_tls_host, <<"{{ .host }}">>},
      {advertised_port, {{ coalesce .port $ports.stream 5552 }}}, {advertised_tls_port, {{ coalesce .tlsPort $ports.streams 5551 }}}]}].
    {{- else }}
    [].
    {{- end }}
  {{- end }}
{{- range $i, $broker := . }}
---
apiVersion: v1
kind: Service
{{ include "mqctl-rabbitmq.metadata" (list $ (printf "-stream-%d" $i) .) }}
spec:
  type: {{ $stream.serviceType }}
  {{- with $.Values.service.ipFamilyPolicy }}
  ipFamilyPolicy: {{ . }}
  {{- end }}
  {{- with $stream.sourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector:
    {{- include "mqctl-rabbitmq.selector" $ | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ include "mqctl-rabbitmq.statefulSet" $ }}-{{ $i }}
  ports:
    {{- range $name, $port := $ports }}
    {{- $key := eq $name "stream" | ternary "port" "tlsPort" }}
    - name: {{ $name }}
      port: {{ get $broker $key | default $port }}
      targetPort: {{ $port }}
      {{- if eq $stream.serviceType "NodePort" }}
      nodePort: {{ get $broker $key | required (printf "stream.brokers[%d].%s is missing: choose a node port" $i $key) }}
      {{- end }}
    {{- end }}
{{- end }}
{{- end }}
