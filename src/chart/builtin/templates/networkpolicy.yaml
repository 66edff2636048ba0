{{- with .Values.networkPolicy }}
{{- if .enabled }}
{{- $listeners := include "mqctl-rabbitmq.brokerPorts" $ | fromYaml }}
{{- $ports := omit $listeners "prometheus" "prometheus-tls" | values | concat .extraPorts }}
{{- $metrics := pick $listeners "prometheus" "prometheus-tls" | values }}
{{- /* Clients can bypass the Service to reach a sidecar or a listener defined in `configuration`. */}}
{{- range regexFindAll `(?m)^[ \t]*(\w+\.)?(listeners\.(tcp|ssl)\.\w+|(tcp|ssl)\.port)[ \t]*=[ \t]*\S*[0-9]` $.Values.configuration -1 }}
{{- if contains "prometheus." . }}
{{- $metrics = append $metrics (regexFind "[0-9]+$" .) }}
{{- else }}
{{- $ports = append $ports (regexFind "[0-9]+$" .) }}
{{- end }}
{{- end }}
{{- /* Other charts put the clustering ports on the client Service too, but those stay closed to clients. */}}
{{- range $.Values.service.ports }}
{{- $target := .targetPort | default .port | toString }}
{{- if not (has $target (concat (list 4369 25672) $metrics | toStrings)) }}
{{- $ports = append $ports $target }}
{{- end }}
{{- end }}
{{- range $.Values.sidecars }}
{{- range .ports }}
{{- $ports = append $ports .containerPort }}
{{- end }}
{{- end }}
{{- $public := .publicPorts }}
{{- if $.Values.stream.brokers }}
{{- $public = pick $listeners "stream" "streams" | values | concat $public }}
{{- end }}
{{- $clients := .clients }}
{{- if $clients }}
{{- $clients = append $clients (dict "podSelector" (dict "matchLabels" (dict "mqctl/client-of" $.Release.Name))) }}
{{- end }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "mqctl-rabbitmq.metadata" (list $ "" dict) }}
spec:
  podSelector:
    matchLabels:
      {{- include "mqctl-rabbitmq.selector" $ | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    # Allow all ports between brokers: epmd, Erlang distribution, and the ranges for the CLI and stream replication.
    - from:
        - podSelector:
            matchLabels:
              {{- include "mqctl-rabbitmq.selector" $ | nindent 14 }}
    {{- range list (dict "ports" $ports "from" $clients) (dict "ports" $metrics "from" .monitoring) (dict "ports" $public) }}
    {{- if .ports }}
    - ports:
        {{- range .ports | toStrings | uniq | sortAlpha }}
        - {port: {{ . }}, protocol: TCP}
        {{- end }}
      {{- with .from }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- end }}
    {{- end }}
{{- end }}
{{- end }}
