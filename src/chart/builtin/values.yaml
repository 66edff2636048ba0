# Default values for mqctl's built-in RabbitMQ chart. values.schema.json rejects
# unknown keys.

image:
  # Any image with the same layout as the official one (Debian-based, with user
  # and group 999).
  repository: rabbitmq
  # RabbitMQ 3.10 or later. Moving to another minor version has prerequisites,
  # which `mqctl upgrade` checks for you.
  tag: 4.3.8-management
  pullPolicy: IfNotPresent
  # Secret names, either as "name" or as {name: name}.
  pullSecrets: []

# Number of brokers. With 3, 5 or 7, the cluster keeps its majority when one
# fails; 2 is no safer than 1. Changing only this doesn't restart any pods.
replicas: 3

credentials:
  # Required. A Secret in the same namespace. Create it outside the release so
  # that it survives an uninstall.
  existingSecret: ""
  # Keys in that Secret. The username and password are only read on the first
  # boot, when the volumes are blank.
  usernameKey: username
  passwordKey: password
  erlangCookieKey: erlang-cookie

storage:
  # Leave empty to use the default StorageClass. None of these settings can be
  # changed on an existing StatefulSet.
  class: ""
  size: 8Gi
  accessModes: [ReadWriteOnce]
  # For volumes from another chart, the path that it used. The databases are in
  # mnesia/ below a path that ends in /lib/rabbitmq, and otherwise in the root.
  mountPath: /var/lib/rabbitmq

# These keep the names and labels of a release that started on another chart.
# Both are immutable. The name defaults to the release name, and is part of the
# node names and volume claim names.
fullnameOverride: ""
# Replaces the pod selector. One label must have the release name as its value.
selectorLabels: {}

# The Kubernetes cluster's DNS domain. It's part of full node names, so don't
# change it after installing.
clusterDomain: cluster.local
# Whether RabbitMQ node names include the namespace (`full`) or not
# (`portable`). Defaults to the choice recorded on existing volumes, or to
# `portable` for new ones. Immutable.
nodeNames: ""

resources:
  # The memory request defaults to the limit, so a busy broker isn't first in
  # line for eviction.
  requests:
    cpu: 100m
  # The broker sees 80% of the memory limit and blocks publishers at 60% of
  # that. The quorum queue write-ahead log gets 1/16 of the limit, up to 512
  # MiB. There is no CPU limit, because a throttled broker misses its peers'
  # heartbeats.
  limits:
    memory: 1Gi

# The broker blocks publishers when free disk space drops below this, e.g. 2GB.
# Defaults to 1/8 of storage.size, up to 4 GiB.
diskFreeLimit: ""

# The default plugins. Setting this replaces the whole list.
plugins:
  - rabbitmq_management
  - rabbitmq_prometheus

# Additional plugins. Ports for MQTT, STOMP, streams, Web MQTT and Web STOMP are
# added to the Service automatically.
extraPlugins: []

tls:
  # A Secret with tls.crt and tls.key, mounted at /mqctl/tls. Enables TLS
  # listeners for AMQP, management, MQTT, STOMP, Web MQTT, Web STOMP and
  # streams. Renewed certificates are picked up without a restart.
  existingSecret: ""
  # Set to false to close the non-TLS ports. The Prometheus port stays open, as
  # does the management port if it's behind an Ingress or HTTPRoute.
  plainListeners: true
  # Encrypt traffic between brokers and from the CLI tools. The Secret must
  # include ca.crt, and the certificate must cover SERVICE.NAMESPACE.svc. Stop
  # all brokers before changing this: a rolling update would split the cluster.
  betweenNodes: false

# Additional rabbitmq.conf lines. These override the chart's own settings.
configuration: ""

# Contents of advanced.config (Erlang terms).
advancedConfiguration: ""

# Additional arguments for the broker's Erlang VM, e.g. "+S 2:2".
erlangArguments: ""

# StatefulSet annotations. Changing them doesn't restart any pods. mqctl uses
# them to record what it installed.
annotations: {}

podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
# By default, pods prefer separate nodes. Setting this replaces that rule.
affinity: {}
# By default, pods are spread across zones where possible. Setting this replaces
# that rule.
topologySpreadConstraints: []
priorityClassName: ""

# The client Service. It exposes AMQP (5672), management (15672), Prometheus
# (15692), and any plugin and TLS ports.
service:
  type: ClusterIP
  # PreferDualStack or RequireDualStack gives the Service an IPv4 and an IPv6
  # address.
  ipFamilyPolicy: ""
  annotations: {}
  labels: {}
  headlessAnnotations: {}
  # Additional Service spec fields, e.g. {externalTrafficPolicy: Local}.
  spec: {}
  # If set, the Service has only these ports and extraPorts, whichever plugins
  # are enabled. Each has a name and a port, and optionally a targetPort (a
  # number), nodePort and appProtocol.
  ports: []
  # Additional ports that the brokers listen on, e.g. {name: mqtt, port: 1884}.
  # An entry replaces any plugin or TLS port with the same name or number.
  extraPorts: []

# How long Kubernetes waits for a broker to stop before killing it. A broker
# with a lot of data to flush can take minutes, and killing it means a long
# recovery on the next start.
terminationGracePeriodSeconds: 600

# Before stopping, a broker waits until no queue needs it for a majority. It
# skips the wait if all other brokers are stopping too, if it hasn't booted, if
# the cluster has fewer than three members, or if its pod is annotated with
# mqctl/stopping=true. By default, it waits for up to 80% of the grace period,
# leaving the rest for shutdown. Set `limitSeconds` here to change that.
preStop: {}

# Only needed if a cluster policy requires a liveness probe, since a failed
# broker exits on its own. The probe just checks that the Erlang VM exists, so
# it never restarts a broker that is recovering or waiting for its peers.
livenessProbe:
  enabled: false

podDisruptionBudget:
  enabled: true
  maxUnavailable: 1

serviceAccount:
  # An existing account to use instead of creating one.
  name: ""
  # The account has no permissions, and its token is never mounted.
  annotations: {}

# Additional environment variables for the broker, in pod spec format. Variables
# that the chart sets itself are rejected.
extraEnv: []
extraEnvFrom: []

# In pod spec format. The mounts apply to the broker container.
extraVolumes: []
extraVolumeMounts: []

# In pod spec format. By default, these containers use the broker's image and
# securityContext, and get their resources from extraContainerResources.
initContainers: []
sidecars: []
extraContainerResources:
  requests: {cpu: 50m, memory: 64Mi}
  limits: {cpu: 500m, memory: 256Mi}

# The type (classic or quorum) for durable queues that clients declare without
# one. Defaults to initialQueueType.
defaultQueueType: ""
# The default queue type that the volumes were created with. If empty, it's read
# from existing volumes; new ones use defaultQueueType, or classic if that's
# empty too. Immutable.
initialQueueType: ""

# For stream clients outside the cluster, each broker gets a Service and
# advertises its address.
stream:
  # One entry per broker, e.g.
  # {host: mq-0.example.com, port: 5552, tlsPort: 5551, annotations: {}}.
  brokers: []
  serviceType: LoadBalancer
  sourceRanges: []

# Only brokers can reach the clustering ports. `clients` and `monitoring` are
# NetworkPolicy `from` lists; an empty list allows all sources.
networkPolicy:
  enabled: true
  clients: []
  monitoring: []
  extraPorts: []
  publicPorts: []

# Both ingress and httpRoute expose the management UI, plus Web MQTT and Web
# STOMP if those plugins are enabled.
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

# `assigned` omits ID 999 from podSecurityContext so that the platform can
# assign IDs, and `fixed` keeps it. `auto` means `assigned` on OpenShift and
# `fixed` elsewhere.
userIds: auto

# fsGroup makes new volumes writable by the broker's group.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 999
  runAsGroup: 999
  fsGroup: 999
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault

# Applies to the broker and its init containers.
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  privileged: false
  capabilities:
    drop: [ALL]

# Additional RabbitmqCluster fields (`chart: operator` only), e.g.
# {spec: {skipPostDeploySteps: true}}.
rabbitmqCluster: {}
