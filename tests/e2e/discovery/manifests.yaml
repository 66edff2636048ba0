# A cluster that a person has written by hand: a sidecar with the same image comes first, the login comes by envFrom, and the
# data has a folder of its own. The tests replace IMAGE, PASSWORD and NAMESPACE.
- apiVersion: v1
  kind: Secret
  metadata: {name: login}
  stringData: {RABBITMQ_DEFAULT_USER: shop, RABBITMQ_DEFAULT_PASS: PASSWORD, RABBITMQ_ERLANG_COOKIE: COOKIE0PASSWORD}
- apiVersion: v1
  kind: ConfigMap
  metadata: {name: settings}
  data:
    peers.conf: |
      cluster_formation.peer_discovery_backend = classic_config
      cluster_formation.classic_config.nodes.1 = bus@mq-0.peers.NAMESPACE.svc.cluster.local
      cluster_formation.classic_config.nodes.2 = bus@mq-1.peers.NAMESPACE.svc.cluster.local
      cluster_formation.discovery_retry_limit = 2
- apiVersion: v1
  kind: Service
  metadata: {name: peers}
  spec: {clusterIP: None, publishNotReadyAddresses: true, selector: {role: bus}}
- apiVersion: v1
  kind: Service
  metadata: {name: bus}
  spec: {selector: {role: bus}, ports: [{name: amqp, port: 5672}]}
- apiVersion: apps/v1
  kind: StatefulSet
  metadata: {name: mq}
  spec:
    replicas: 2
    serviceName: peers
    selector: {matchLabels: {role: bus}}
    template:
      metadata:
        labels: {role: bus}
        annotations: {kubectl.kubernetes.io/default-container: server}
      spec:
        terminationGracePeriodSeconds: 15
        securityContext: {runAsUser: 999, runAsGroup: 999, fsGroup: 999}
        containers:
          - {name: sidecar, image: IMAGE, command: [sh, -c, 'trap exit TERM; sleep 86400 & wait']}
          - name: server
            image: IMAGE
            envFrom: [{secretRef: {name: login}}]
            env:
              - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
              - {name: RABBITMQ_NODENAME, value: bus@$(POD).peers.NAMESPACE.svc.cluster.local}
              - {name: RABBITMQ_USE_LONGNAME, value: 'true'}
              - {name: RABBITMQ_MNESIA_BASE, value: /data/brokers}
              - {name: RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS, value: '+S 1:1 +stbt u +sbwt none'}
            resources: {requests: {cpu: 50m}}
            readinessProbe: {tcpSocket: {port: 5672}, periodSeconds: 2}
            volumeMounts:
              - {name: disk, mountPath: /data}
              - {name: settings, mountPath: /etc/rabbitmq/conf.d/20-peers.conf, subPath: peers.conf}
        volumes: [{name: settings, configMap: {name: settings}}]
    volumeClaimTemplates:
      - metadata: {name: disk}
        spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
