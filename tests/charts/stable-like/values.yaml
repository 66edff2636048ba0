# The part of the family's contract that mqctl relies on; the defaults are the family's own.
nameOverride: ""
fullnameOverride: ""
global: {storageClass: ""}
image: {registry: docker.io, repository: library/rabbitmq, tag: 4.0.5-management, pullPolicy: IfNotPresent, pullSecrets: []}
rabbitmq:
  username: user
  password: ""
  existingPasswordSecret: ""
  erlangCookie: ""
  existingErlangSecret: ""
  clustering: {k8s_domain: cluster.local, address_type: hostname}
  loadDefinition: {enabled: false, secretName: ""}
  extraConfiguration: ""
  setUlimitNofiles: true
  ulimitNofiles: "65536"
  advancedConfiguration: ""
  extraPlugins: rabbitmq_auth_backend_ldap
  tls: {enabled: false, existingSecret: ""}
  env: {}
  maxAvailableSchedulers: 2
  onlineSchedulers: 1
replicas: 1
podManagementPolicy: OrderedReady
updateStrategy: {type: RollingUpdate}
# Every start loads the node's own copy, whatever the others have.
forceBoot: {enabled: false}
persistence: {enabled: true, existingClaim: "", path: /opt/bitnami/rabbitmq/var/lib/rabbitmq, storageClass: "", accessMode: ReadWriteOnce, size: 8Gi}
service: {type: ClusterIP, loadBalancerIP: "", loadBalancerSourceRanges: [], nodePort: ""}
# As it is, with an API that Kubernetes 1.25 dropped.
podDisruptionBudget: {}
rbacEnabled: true
resources: {}
securityContext: {runAsUser: 999, fsGroup: 999}
livenessProbe: {enabled: true, initialDelaySeconds: 120, periodSeconds: 30, timeoutSeconds: 20, failureThreshold: 6}
readinessProbe: {enabled: true, initialDelaySeconds: 10, periodSeconds: 30, timeoutSeconds: 20, failureThreshold: 3}
