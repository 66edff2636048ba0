rabbitmq:
  tls: {enabled: true, existingSecret: certificate, sslOptionsVerify: verify_none, failIfNoPeerCert: false}
  extraConfiguration: heartbeat = 30
  advancedConfiguration: "[{rabbit, [{channel_max, 100}]}]."
  env: {TZ: UTC}
  maxAvailableSchedulers: 2
  onlineSchedulers: 1
  loadDefinition: {enabled: true, secretName: definitions}
ldap: {enabled: false, server: unused.example}
resources: {requests: {memory: 2Gi}}
podLabels: {team: shop}
affinity:
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - {topologyKey: zone, labelSelector: {matchLabels: {app: rabbitmq, release: prodmq}}}
      - {topologyKey: zone, labelSelector: {matchLabels: {app: database}}}
service:
  type: LoadBalancer
  annotations: {external-dns.alpha.kubernetes.io/hostname: mq.example, example.com/internal: "true"}
ingress: {enabled: true, hostName: mq.example, tls: true, tlsSecret: page}
metrics: {enabled: true, serviceMonitor: {enabled: true, release: prometheus}}
