# The part of the family's contract that mqctl relies on; the defaults are the family's own.
global: {imageRegistry: "", storageClass: "", imagePullSecrets: [], security: {allowInsecureImages: false}}
nameOverride: ""
fullnameOverride: ""
# From 9.0.0, and from 11.2.0.
namespaceOverride: ""
servicenameOverride: ""
clusterDomain: cluster.local
image: {registry: docker.io, repository: library/rabbitmq, tag: 4.0.5-management, digest: "", pullPolicy: IfNotPresent, pullSecrets: []}
auth:
  username: user
  password: ""
  securePassword: true
  existingPasswordSecret: ""
  # From 12.7.0, and from 12.8.0.
  existingSecretPasswordKey: ""
  erlangCookie: ""
  existingErlangSecret: ""
  existingSecretErlangKey: ""
  tls: {enabled: false, existingSecret: ""}
# From 15.5.0: cookie and password are files in the pods, and no variables.
usePasswordFiles: true
# Every start of a node with data loads its own copy, whatever the others have.
clustering: {enabled: true, addressType: hostname, forceBoot: false}
loadDefinition: {enabled: false, existingSecret: ""}
# Secrets by name, each with its files. They are templates.
extraSecrets: {}
# A template. Users change settings in a copy of it.
configuration: |-
  default_user = {{ .Values.auth.username }}
  loopback_users.{{ regexQuoteMeta .Values.auth.username }} = false
  queue_leader_locator = balanced
  prometheus.tcp.port = 9419
  tcp_listen_options.backlog = 128
  tcp_listen_options.keepalive = false
  tcp_listen_options.linger.on = true
  tcp_listen_options.linger.timeout = 0
  tcp_listen_options.nodelay = true
  {{- if .Values.clustering.enabled }}
  {{ include "rabbitmq.formation" . }}
  {{- end }}
  {{- if and .Values.auth.password (not .Values.auth.securePassword) }}
  default_pass = {{ .Values.auth.password }}
  {{- end }}
  {{- if .Values.loadDefinition.enabled }}
  load_definitions = /app/load_definition.json
  {{- end }}
extraConfiguration: ""
ulimitNofiles: "65535"
advancedConfiguration: ""
extraPlugins: rabbitmq_auth_backend_ldap
extraEnvVars: []
metrics: {enabled: false}
replicaCount: 1
podManagementPolicy: OrderedReady
# Each pair is one key, as it is called before and from 9.0.0.
updateStrategyType: RollingUpdate
updateStrategy: {type: RollingUpdate}
persistence:
  {enabled: true, existingClaim: "", mountPath: "", storageClass: "", accessMode: ReadWriteOnce, accessModes: [ReadWriteOnce], size: 8Gi}
service:
  type: ClusterIP
  annotations: {}
  port: 5672
  ports: {amqp: 5672}
  nodePort: ""
  managerNodePort: ""
  nodePorts: {amqp: "", manager: ""}
  loadBalancerIP: ""
  loadBalancerSourceRanges: []
  # From 8.27.0.
  epmdPortEnabled: true
  distPortEnabled: true
  extraPorts: []
# Enabled in the family from 12.9.0.
networkPolicy: {enabled: false, extraIngress: []}
# True in the family from 14 on.
pdb: {create: false, minAvailable: "", maxUnavailable: 1}
rbac: {create: true}
# From 8.2.0.
terminationGracePeriodSeconds: 120
# From 12.5.0.
persistentVolumeClaimRetentionPolicy: {enabled: false, whenDeleted: Retain, whenScaled: Retain}
resources: {}
# From 13.0.0: 384Mi, unless `resources` says otherwise.
resourcesPreset: micro
nodeSelector: {}
podSecurityContext: {fsGroup: 999}
containerSecurityContext: {runAsUser: 999, runAsNonRoot: true, readOnlyRootFilesystem: true}
livenessProbe: {enabled: true, initialDelaySeconds: 120, periodSeconds: 30, timeoutSeconds: 20, failureThreshold: 6}
readinessProbe: {enabled: true, initialDelaySeconds: 10, periodSeconds: 30, timeoutSeconds: 20, failureThreshold: 3}
customLivenessProbe: {}
customReadinessProbe: {}
# From 9.0.0.
startupProbe: {enabled: false, initialDelaySeconds: 10, periodSeconds: 30, timeoutSeconds: 20, failureThreshold: 3}
