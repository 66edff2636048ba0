imagePullSecrets: [{name: registry}]
extraConfigs: [{name: shop, mountPath: /shop}]
extraEnvSecrets: [variables]
extraSecretConfigs: settings
customConfig: default_queue_type = quorum
env: [{name: RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS, value: +S 1:1}]
extraContainers: [{name: shipper, image: shipper}]
terminationGracePeriodSeconds: 900
nodeSelector: {pool: brokers}
serviceMonitor: {enabled: true, additionalLabels: {release: prometheus}}
ingress:
  enabled: true
  hosts: [{host: mq.example, paths: [{path: /}]}, {host: other.example}]
  tls: [{secretName: page}]
