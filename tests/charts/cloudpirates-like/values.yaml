# The part of the family's contract that mqctl relies on; the defaults are the family's own.
nameOverride: ""
fullnameOverride: ""
namespaceOverride: ""
clusterDomain: cluster.local
global: {imageRegistry: "", imagePullSecrets: []}
# As in the family a digest goes with the tag, here one that no image has: who names another image names its tag.
image:
  registry: docker.io
  repository: rabbitmq
  tag: 4.0.5-management@sha256:0000000000000000000000000000000000000000000000000000000000000000
  imagePullPolicy: IfNotPresent
  pullSecrets: []
replicaCount: 1
auth:
  enabled: true
  username: admin
  password: ""
  erlangCookie: ""
  existingSecret: ""
  existingPasswordKey: password
  existingErlangCookieKey: erlang-cookie
config: {extraConfiguration: "", advancedConfiguration: ""}
# The broker imports them at each boot. Without `existingSecret` they are in a ConfigMap, with their passwords.
definitions: {enabled: false, existingSecret: "", users: [], vhosts: [], permissions: []}
# Without it each pod is a broker of its own.
peerDiscoveryK8sPlugin: {enabled: false, addressType: hostname, useLongname: true}
additionalPlugins: []
persistence: {enabled: true, existingClaim: "", storageClass: "", accessModes: [ReadWriteOnce], size: 8Gi, mountPath: /var/lib/rabbitmq}
service: {type: ClusterIP}
resources: {}
podManagementPolicy: Parallel
persistentVolumeClaimRetentionPolicy: {enabled: false, whenDeleted: Retain, whenScaled: Retain}
serviceAccount: {create: true, automountServiceAccountToken: false}
pdb: {create: false, minAvailable: "", maxUnavailable: ""}
rbac: {create: true}
# The same, as it is called from 0.7.0 and before.
extraEnvVars: []
extraEnv: []
podSecurityContext: {fsGroup: 999, fsGroupChangePolicy: OnRootMismatch}
containerSecurityContext:
  runAsUser: 999
  runAsGroup: 999
  runAsNonRoot: true
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
livenessProbe: {enabled: true, initialDelaySeconds: 120, periodSeconds: 30, timeoutSeconds: 20, failureThreshold: 3}
readinessProbe: {enabled: true, initialDelaySeconds: 10, periodSeconds: 30, timeoutSeconds: 20, failureThreshold: 3}
