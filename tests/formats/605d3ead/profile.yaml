# Profile for the RabbitMQ cluster `prodmq`. It's safe to commit.
# See `mqctl help profile` for more settings, or `mqctl profile schema` for all.

format: 1                            # file format version
namespace: formats-605d3ead          # created if it doesn't exist
image:                               # broker container image
  tag: 4.3.6-management              # RabbitMQ version
replicas: 1                          # 1 to 9 brokers; use an odd number
# resources:                         # CPU and memory per broker
#   limits:                          # the most a broker can use
#     memory: 1Gi                    # a broker is killed above this
defaultQueueType: classic            # classic isn't replicated; quorum is, but
#                                    # drops a message after 20 redeliveries
#                                    # and rejects some client features
# storage:                           # each broker's volume
#   size: 8Gi                        # at least 64Mi
