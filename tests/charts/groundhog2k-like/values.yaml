# The part of the family's contract that mqctl relies on; the defaults are the family's own.
nameOverride: ""
fullnameOverride: ""
clusterDomain: cluster.local
image: {registry: docker.io, repository: rabbitmq, pullPolicy: IfNotPresent, tag: ""}
imagePullSecrets: []
replicaCount: 1
podManagementPolicy: OrderedReady
updateStrategyType: RollingUpdate
terminationGracePeriodSeconds: 60
# Each of the last three is a mapping with `value`, or with `secretKey` for a key of the Secret.
authentication: {existingSecret: "", user: null, password: null, erlangCookie: null}
# Without it each pod is a broker of its own.
k8sPeerDiscoveryPlugin: {enabled: false, addressType: hostname}
clustering: {forceBoot: false, useLongName: true}
options: {ssl: {enabled: false}}
plugins: []
customConfig: ""
customAdvancedConfig: ""
extraSecrets: []
env: []
rbac: {create: true}
# Without a size there are no volumes.
storage: {volumeName: rabbitmq-volume, persistentVolumeClaimName: null, requestedSize: null, className: null, accessModes: [ReadWriteOnce]}
service: {type: ClusterIP, loadBalancerIP: null, loadBalancerSourceRanges: [], amqp: {nodePort: null}, mgmt: {nodePort: null}}
podDisruptionBudget: {}
resources: {}
podSecurityContext: {fsGroup: 999, fsGroupChangePolicy: OnRootMismatch}
securityContext:
  runAsUser: 999
  runAsGroup: 999
  runAsNonRoot: true
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
startupProbe: {enabled: true, initialDelaySeconds: 10, timeoutSeconds: 5, failureThreshold: 30, periodSeconds: 10}
livenessProbe: {enabled: true, initialDelaySeconds: 60, timeoutSeconds: 20, periodSeconds: 30, failureThreshold: 5}
readinessProbe: {enabled: true, initialDelaySeconds: 60, timeoutSeconds: 20, periodSeconds: 30, failureThreshold: 5}
