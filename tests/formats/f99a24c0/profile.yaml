# Profile for the RabbitMQ cluster `prodmq`.
# This file contains no secrets, so it's safe to commit.
# Commented-out lines show defaults and examples.

format: 1                            # file format version
# release: prodmq                    # Helm release name, used in object names
namespace: formats-f99a24c0          # created if it doesn't exist
# context: prod-eu1                  # refuse to use any other kube context
# protected: false                   # if true, deleting data requires typing
#                                    # the release name in a terminal
# chart:                             # Helm chart to install
#   ref: builtin                     # builtin is mqctl's own chart;
#                                    # operator uses the Cluster Operator
image:                               # broker container image
#   repository: rabbitmq             # without the tag; the built-in chart
#                                    # needs the official image's layout
  tag: 4.3.6-management              # RabbitMQ 3.10 to 4.3; replaces `version`
replicas: 1                          # 1 to 9 brokers; use an odd number
# resources:                         # CPU and memory per broker
#   requests: {cpu: 100m}            # reserved on the node
#   limits:                          # the most a broker can use
#     memory: 1Gi                    # publishers block at about half of this
# plugins: [rabbitmq_mqtt]           # in addition to management and Prometheus;
#                                    # their ports are added to the Service
# configuration: heartbeat = 30      # rabbitmq.conf; use `|` for several lines
defaultQueueType: classic            # for durable queues declared with no type
#                                    # classic: stored on one broker, and
#                                    #   unavailable while that broker is down
#                                    # quorum: replicated across brokers, but
#                                    #   drops a message after 20 redeliveries
#                                    #   and rejects x-max-priority, global
#                                    #   prefetch, and clean-session MQTT QoS 1
# tls:                               # adds TLS listeners (off by default)
#   secret: rabbitmq-tls             # kubernetes.io/tls Secret; to have mqctl
#                                    # create one, use `generate: true` instead
# storage:                           # each broker's volume
#   class: standard                  # omit to use the default StorageClass
#   size: 8Gi                        # at least 64Mi
# credentials:                       # secret sources, never the actual secrets
#   username: user                   # the initial administrator
#   password: {env: PASSWORD}        # env, file, command or secret;
#                                    # defaults to prodmq.secrets.yaml
#   erlangCookie: {env: COOKIE}      # same options as the password
# expose:                            # adds an external Service (off by default)
#   type: LoadBalancer               # or NodePort; see mqctl expose --help
#   sourceRanges: [10.0.0.0/8]       # networks allowed to connect
# users: []                          # application users; see mqctl help profile
# definitions: definitions.json      # users, queues and policies to import
# values: {}                         # additional chart values
# backup: {repository: ../backups}   # a directory or a restic repository
# doctor: {ignoreQueues: []}         # don't warn when these queues fill up
# timeouts:                          # how long mqctl waits
#   install: 10m                     # for Helm
#   boot: 10m                        # for the brokers to form a cluster
