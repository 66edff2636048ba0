{{- with .Values.ingress }}
{{- if .enabled }}
apiVersion: networking.k8s.io/v1
kind: Ingress
{{ include "mqctl-rabbitmq.metadata" (list $ "" .) }}
spec:
  {{- with .className }}
  ingressClassName: {{ . | quote }}
  {{- end }}
  {{- if .tlsSecret }}
  tls:
    - secretName: {{ .tlsSecret | quote }}
      {{- with .host }}
      hosts: [{{ . | quote }}]
      {{- end }}
  {{- end }}
  rules:
    - http:
        paths:
          {{- range $path, $port := include "mqctl-rabbitmq.routes" (list $ .path) | fromYaml }}
          - path: {{ $path | quote }}
            pathType: Prefix
            backend: {service: {name: {{ include "mqctl-rabbitmq.fullname" $ }}, port: {number: {{ $port }}}}}
          {{- end }}
      {{- with .host }}
      host: {{ . | quote }}
      {{- end }}
{{- end }}
{{- end }}
{{- with .Values.httpRoute }}
{{- if .enabled }}
{{- if not .parentRefs }}
{{- fail "httpRoute.parentRefs is empty: specify a Gateway, such as [{name: public, namespace: gateways}]" }}
{{- end }}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
{{ include "mqctl-rabbitmq.metadata" (list $ "" .) }}
spec:
  parentRefs: {{ toJson .parentRefs }}
  {{- with .hostnames }}
  hostnames: {{ toJson . }}
  {{- end }}
  rules:
    {{- range $path, $port := include "mqctl-rabbitmq.routes" (list $ .path) | fromYaml }}
    - matches: [{path: {type: PathPrefix, value: {{ $path | quote }}}}]
      backendRefs: [{name: {{ include "mqctl-rabbitmq.fullname" $ }}, port: {{ $port }}}]
    {{- end }}
{{- end }}
{{- end }}
