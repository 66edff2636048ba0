{{- /* A Secret with a new certificate authority. If `authority` is set, a Secret with a certificate signed by it instead. */}}
{{- $new := "" }}
{{- with .Values.authority }}
{{- $new = genSignedCert $.Release.Name $.Values.addresses $.Values.hosts 730 (buildCustomCert .certificate .key) }}
{{- else }}
{{- $new = genCA (printf "%s mqctl CA" .Release.Name) 7300 }}
{{- end }}
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata: {{ toJson .Values.metadata }}
data:
  tls.crt: {{ b64enc $new.Cert }}
  tls.key: {{ b64enc $new.Key }}
  ca.crt: {{ (.Values.authority).certificate | default (b64enc $new.Cert) }}
