# The RabbitMQ cluster `prodmq`. This file contains no secrets, so you can commit it.
# Lines that are commented out show defaults and examples.

format: 1                            # version of the file format
# release: prodmq                    # Helm release; StatefulSet, Services and pods are named after it
namespace: formats-4bc45f7c          # mqctl creates it if it does not exist
# context: prod-eu1                  # the only kube context that mqctl may use; default: any
# protected: false                   # true: before mqctl deletes data, you type the release name at a terminal
# chart:                             # the chart that mqctl installs
#   ref: builtin                     # builtin is the chart inside mqctl; operator uses the Cluster Operator
image:                               # container image of the brokers
#   repository: rabbitmq             # without the tag; the built-in chart needs the layout of the official image
  tag: 4.3.6-management              # RabbitMQ 3.10 to 4.3; takes the place of `version`
replicas: 1                          # number of brokers, 1 to 9; use an odd number
# resources:                         # CPU and memory of each broker
#   requests: {memory: 512Mi}        # reserved on the node; also cpu: 100m
#   limits: {memory: 1Gi}            # a broker blocks publishers at about half of this
# plugins: [rabbitmq_mqtt]           # in addition to management and Prometheus; the Service gets their ports
# configuration: heartbeat = 30      # lines of rabbitmq.conf; write several lines below `configuration: |`
defaultQueueType: classic            # for durable queues that clients declare without a type
#                                    # classic: stored on one broker, and unavailable while that broker is down
#                                    # quorum: replicated, but drops a message after 20 redeliveries, and refuses
#                                    # x-max-priority, a global prefetch, and MQTT QoS 1 with a clean session
# tls:                               # TLS listeners beside the plain ones; default: none
#   secret: rabbitmq-tls             # Secret of type kubernetes.io/tls; or instead generate: true
# storage:                           # volume of each broker
#   class: standard                  # StorageClass; default: the default class of the cluster
#   size: 8Gi                        # at least 64Mi
# credentials:                       # sources of the secrets, never the secrets themselves
#   username: user                   # first user of the brokers
#   password: {env: PASSWORD}        # or file, command, secret; default: prodmq.secrets.yaml
#   erlangCookie: {env: COOKIE}      # the same for the Erlang cookie
# expose:                            # separate Service for clients outside the cluster; default: none
#   type: LoadBalancer               # or NodePort; more: mqctl expose --help
#   sourceRanges: [10.0.0.0/8]       # networks that may connect
# users: []                          # logins and Secrets for applications; see: mqctl help profile
# definitions: definitions.json      # users, queues and policies to import
# values: {}                         # other values of the chart
# backup: {repository: ../backups}   # a folder or a restic repository for backups
# doctor: {ignoreQueues: []}         # queues that may fill up without a warning
# timeouts:                          # how long mqctl waits
#   install: 10m                     # for Helm
#   boot: 10m                        # until the started brokers form one cluster
