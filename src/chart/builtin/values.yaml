# Values of mqctl's built-in RabbitMQ chart. values.schema.json refuses any key that is not here.

image:
  # Any image laid out like the official one (Debian based: user and group 999).
  repository: rabbitmq
  # 3.10 to 4.3. A change of minor version has conditions: let `mqctl upgrade` check them first.
  tag: 4.3.6-management
  pullPolicy: IfNotPresent
  # Names of Secrets, as "name" or {name: name}.
  pullSecrets: []

# Number of nodes. 3, 5 or 7 keep a majority when one fails; 2 is no safer than 1.
# A change of this alone restarts no running pod.
replicas: 3

credentials:
  # Required: a Secret of this namespace, made outside the release so that uninstall keeps it.
  existingSecret: ""
  # Keys of that Secret. User and password are read at the first boot on blank volumes only.
  usernameKey: username
  passwordKey: password
  erlangCookieKey: erlang-cookie

storage:
  # "" takes the cluster's default StorageClass. None of these can be changed on a living StatefulSet.
  class: ""
  size: 8Gi
  accessModes: [ReadWriteOnce]

# The DNS domain of the Kubernetes cluster; part of full node names, so never change it later.
clusterDomain: cluster.local
# Immutable. portable: without the namespace; full: with it. "" takes what existing volumes record, or else portable.
nodeNames: ""

resources:
  # Without `memory` here, the request equals the limit, so a busy broker isn't the first to be evicted.
  requests:
    cpu: 100m
  # The broker is told 80 % of the memory limit and blocks publishers at 60 % of that.
  # The write-ahead log of quorum queues gets a sixteenth of the limit, at most 512 MiB.
  # No CPU limit: a throttled node misses its neighbours' ticks.
  limits:
    memory: 1Gi

# The broker blocks publishers below this much free space on the volume, e.g. 2GB.
# "" takes an eighth of storage.size, at most 4 GiB.
diskFreeLimit: ""

# The default plugins. Another list replaces them.
plugins:
  - rabbitmq_management
  - rabbitmq_prometheus

# More plugins. The Service gets the ports of MQTT, STOMP, streams, Web MQTT and Web STOMP.
extraPlugins: []

tls:
  # A Secret with tls.crt and tls.key, mounted at /mqctl/tls. It adds TLS listeners for AMQP,
  # management, MQTT, STOMP, their Web variants and streams. A renewed certificate needs no restart.
  existingSecret: ""
  # false closes the ports without TLS, except Prometheus, and management behind an Ingress or HTTPRoute.
  plainListeners: true
  # Encrypts the traffic between brokers, and of the CLI tools. The Secret needs ca.crt, and the certificate
  # the name RELEASE.NAMESPACE.svc. Stop all brokers before you change this: a rolling update splits the cluster.
  betweenNodes: false

# More lines for rabbitmq.conf. They are read last and win over the chart's own.
configuration: ""

# The text of advanced.config (Erlang terms).
advancedConfiguration: ""

# More arguments for the broker's Erlang VM, e.g. "+S 2:2".
erlangArguments: ""

# Of the StatefulSet itself; a change here restarts nothing. mqctl notes there what it installed.
annotations: {}

podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
# {} prefers a node of its own for each pod; anything else replaces that.
affinity: {}
# [] spreads the pods over zones where that is possible; anything else replaces that.
topologySpreadConstraints: []
priorityClassName: ""

# The Service for clients: 5672 amqp, 15672 management, 15692 prometheus, and the ports of plugins and TLS.
service:
  type: ClusterIP
  # PreferDualStack or RequireDualStack gives the Service an IPv4 and an IPv6 address.
  ipFamilyPolicy: ""
  annotations: {}
  # More ports that the brokers listen on, as {name: mqtt, port: 1884}. An entry replaces the
  # port of a plugin or of TLS that has the same name or number.
  extraPorts: []

# How long Kubernetes waits for a node to stop before it kills it. A broker that writes out much
# data needs minutes; a kill costs it a long recovery.
terminationGracePeriodSeconds: 600

# A broker that is told to stop first waits until no queue needs it for its majority. It doesn't wait if
# all other brokers are stopping too, if it hasn't booted, if the cluster has fewer than three members,
# or if its pod was annotated with mqctl/stopping=true. By default, the wait can take four fifths of
# the grace period, which leaves the rest for the stop. Set `limitSeconds` here to change that.
preStop: {}

# For clusters whose policies demand a liveness probe. It asks only whether the Erlang VM exists, so that it
# never restarts a node that waits for others or recovers. Nothing else needs it: a broker that fails ends by itself.
livenessProbe:
  enabled: false

podDisruptionBudget:
  enabled: true
  maxUnavailable: 1

serviceAccount:
  # The account has no rights and its token is never mounted.
  annotations: {}

# More environment variables for the broker, as in a pod. Those that the chart sets are refused.
extraEnv: []
extraEnvFrom: []

# As in a pod. The mounts are for the broker's container.
extraVolumes: []
extraVolumeMounts: []

# As in a pod. Defaults: the broker's image and securityContext, and extraContainerResources.
initContainers: []
sidecars: []
extraContainerResources:
  requests: {cpu: 50m, memory: 64Mi}
  limits: {cpu: 500m, memory: 256Mi}

# classic or quorum, for durable queues that clients declare without a type. "" takes initialQueueType.
defaultQueueType: ""
# Immutable. "" takes what existing volumes record; for new volumes, defaultQueueType or else classic.
initialQueueType: ""

# For stream clients outside the cluster, each broker gets a Service and advertises its address.
stream:
  # One entry for each broker: {host: mq-0.example.com, port: 5552, tlsPort: 5551, annotations: {}}.
  brokers: []
  serviceType: LoadBalancer
  sourceRanges: []

# Only brokers reach the ports between brokers. `clients` and `monitoring` are `from` lists; [] admits all.
networkPolicy:
  enabled: true
  clients: []
  monitoring: []
  extraPorts: []
  publicPorts: []

# Both lead to the management page, and to Web MQTT and Web STOMP if these plugins are enabled.
ingress:
  enabled: false
  className: ""
  host: ""
  path: /
  annotations: {}
  tlsSecret: ""
httpRoute:
  enabled: false
  parentRefs: []
  hostnames: []
  path: /
  annotations: {}

# For the Prometheus Operator. Enable one of the two monitors.
serviceMonitor:
  enabled: false
  labels: {}
  interval: 30s
  queues: true
podMonitor:
  enabled: false
  labels: {}
  interval: 30s
  queues: true
prometheusRule:
  enabled: false
  labels: {}
  disabled: []
  ignoredQueues: ""
  extraRules: []

# A ConfigMap for Grafana's dashboard sidecar.
dashboard:
  enabled: false
  labels: {grafana_dashboard: "1"}
  annotations: {}

# `assigned` leaves the id 999 out of podSecurityContext, so that the platform assigns the ids.
# `fixed` keeps it. `auto` means `assigned` on OpenShift, and `fixed` elsewhere.
userIds: auto

# Of the pod. fsGroup makes new volumes writable to the broker's group.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 999
  runAsGroup: 999
  fsGroup: 999
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault

# Of both containers.
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  privileged: false
  capabilities:
    drop: [ALL]

# Only for `chart: operator`: further fields of the RabbitmqCluster, such as {spec: {skipPostDeploySteps: true}}.
rabbitmqCluster: {}
