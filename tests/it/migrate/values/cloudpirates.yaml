image: {imagePullPolicy: Always}
config:
  logging: {level: warning}
  memoryHighWatermark: {enabled: true}
  extraConfiguration: |
    heartbeat = 30
    cluster_name = $(CLUSTER)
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
