auth:
  tls: {enabled: true, existingSecret: certificate}
extraConfiguration: |
  consumer_timeout = 60000
  management.ssl.cacertfile = /opt/bitnami/rabbitmq/certs/ca_certificate.pem
  auth_oauth2.https.cacertfile = /opt/bitnami/missing.pem
  load_definitions = /app/definitions.json
  cluster_name = {{ include "common.names.fullname" . }}
memoryHighWatermark: {enabled: true, type: absolute, value: 512Mi}
ldap:
  enabled: true
  uri: ldaps://directory.example:1636
  tls: {enabled: true, certificatesSecret: directory, CAFilename: ca.pem}
resourcesPreset: large
extraEnvVars:
  - {name: TZ, value: UTC}
  - {name: RABBITMQ_LOGS, value: /tmp/log}
  - {name: BITNAMI_DEBUG, value: "true"}
extraEnvVarsSecret: "{{ .Release.Name }}-variables"
extraVolumes: [{name: config, configMap: {name: shop}}]
extraVolumeMounts:
  - {name: config, mountPath: /shop}
  - {name: config, mountPath: /opt/bitnami/rabbitmq/etc/more}
sidecars: [{name: shipper, image: shipper, volumeMounts: [{name: config, mountPath: /shop}]}]
initContainers: [{name: chown, image: busybox, volumeMounts: [{name: data, mountPath: /data}]}]
extraDeploy: [{kind: ConfigMap}]
schedulerName: stork
podAntiAffinityPreset: hard
nodeAffinityPreset: {type: hard, key: pool, values: [brokers]}
service: {type: LoadBalancer, loadBalancerSourceRanges: [10.0.0.0/8]}
ingress: {enabled: true, hostname: mq.example, tls: true, ingressClassName: nginx}
networkPolicy: {allowExternal: false, ingressNSMatchLabels: {team: shop}}
metrics:
  enabled: true
  serviceMonitor: {default: {enabled: true, interval: 15s}, labels: {release: prometheus}}
  prometheusRule: {enabled: true, rules: [{alert: Down, expr: up == 0}]}
