{{- if and .Values.serviceMonitor.enabled .Values.podMonitor.enabled }}
{{- fail "serviceMonitor and podMonitor together would count every metric twice: enable only one of them" }}
{{- end }}
{{- range $kind, $monitor := dict "ServiceMonitor" .Values.serviceMonitor "PodMonitor" .Values.podMonitor }}
{{- if .enabled }}
{{- if not (contains "rabbitmq_prometheus" (include "mqctl-rabbitmq.plugins" $)) }}
{{- fail (printf "a %s needs metrics: add rabbitmq_prometheus to the plugins" $kind) }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: {{ $kind }}
{{ include "mqctl-rabbitmq.metadata" (list $ "" .) }}
spec:
  selector:
    matchLabels:
      {{- include "mqctl-rabbitmq.selector" $ | nindent 6 }}
  {{- if eq $kind "ServiceMonitor" }}
      mqctl/metrics: "true"
  endpoints:
  {{- else }}
  podMetricsEndpoints:
  {{- end }}
    - {port: prometheus, interval: {{ .interval | default "30s" }}}
  {{- if .queues }}
    - port: prometheus
      interval: {{ .interval | default "30s" }}
      path: /metrics/detailed
      params:
        family: [queue_coarse_metrics, queue_metrics, queue_delivery_metrics]
      {{- /* Otherwise both endpoints would write to the same `up` series. */}}
      relabelings:
        - {action: replace, targetLabel: endpoint, replacement: queues}
      {{- /* Keep only what the alerts use. A second rabbitmq_identity_info would count each broker twice. */}}
      metricRelabelings:
        - action: keep
          sourceLabels: [__name__]
          regex: rabbitmq_detailed_queue_(consumers|messages_(ready|ready_bytes|unacked|acked_total))
  {{- end }}
{{- end }}
{{- end }}
{{- $labels := include "mqctl-rabbitmq.metricLabels" . }}
{{- with .Values.prometheusRule }}
{{- if .enabled }}
{{- $rules := .extraRules }}
{{- $queues := printf "%s,queue!~%q" $labels (.ignoredQueues | default "") }}
{{- range $.Files.Get "files/alerts.yaml" | replace "BROKERS" $labels | replace "REPLICAS" (toString $.Values.replicas) | fromYamlArray }}
{{- if not (has .alert $.Values.prometheusRule.disabled) }}
{{- $_ := set . "expr" (replace "QUEUES" $queues .expr) }}
{{- $_ := merge .labels (dict "namespace" $.Release.Namespace "rabbitmq" $.Release.Name) }}
{{- $rules = append $rules . }}
{{- end }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
{{ include "mqctl-rabbitmq.metadata" (list $ "" .) }}
spec:
  groups:
    - name: rabbitmq
      rules:
        {{- toYaml $rules | nindent 8 }}
{{- end }}
{{- end }}
{{- if .Values.dashboard.enabled }}
{{- $panels := list }}
{{- range $i, $panel := .Files.Get "files/panels.yaml" | replace "BROKERS" $labels | fromYamlArray }}
{{- $targets := list }}
{{- range $legend, $query := .queries }}
{{- $targets = append $targets (dict "refId" (print "Q" (len $targets)) "expr" $query "legendFormat" $legend) }}
{{- end }}
{{- $place := dict "w" 8 "h" 8 "x" (mul (mod $i 3) 8) "y" (mul (div $i 3) 8) }}
{{- $fields := dict "defaults" (dict "unit" (.unit | default "short") "min" 0) "overrides" list }}
{{- $source := dict "type" "prometheus" "uid" "${datasource}" }}
{{- $panels = append $panels (dict "id" (add1 $i) "type" "timeseries" "title" .title "gridPos" $place "fieldConfig" $fields "datasource" $source "targets" $targets) }}
{{- end }}
{{- $title := printf "RabbitMQ %s/%s" .Release.Namespace .Release.Name }}
---
apiVersion: v1
kind: ConfigMap
{{ include "mqctl-rabbitmq.metadata" (list . "-dashboard" .Values.dashboard) }}
data:
  rabbitmq-{{ .Release.Namespace }}-{{ .Release.Name }}.json: |
    {
      "title": "{{ $title }}", "uid": "{{ sha1sum $title }}", "tags": ["rabbitmq"], "schemaVersion": 39,
      "refresh": "30s", "time": {"from": "now-3h", "to": "now"},
      "templating": {"list": [{"name": "datasource", "type": "datasource", "query": "prometheus"}]},
      "panels": {{ toJson $panels }}
    }
{{- end }}
