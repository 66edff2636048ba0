image: {imagePullPolicy: Always}
config:
  logging: {level: warning}
  memoryHighWatermark: {enabled: true}
  extraConfiguration: |
    listeners.ssl.default = 5671
    ssl_options.certfile = /certs/server.pem
    ssl_options.keyfile = /certs/key.pem
extraVolumes: [{name: tls, secret: {secretName: certificate}}]
extraVolumeMounts: [{name: tls, mountPath: /certs}]
extraPorts: [{name: mqtt, port: 11883, targetPort: mqtt, containerPort: 1883}]
installPlugins: [https://plugins.example/rabbitmq_delayed_message_exchange.ez]
resources: {limits: {memory: 400Mi}}
tolerations: [{key: brokers, operator: Exists}]
priorityClassName: high
customScripts:
  initContainers: [{name: wait, image: busybox}]
  postStart: {enabled: true, command: [date]}
gatewayAPI:
  httpRoute: {enabled: true, hostnames: [mq.example], parentRefs: [{name: public, namespace: ""}]}
