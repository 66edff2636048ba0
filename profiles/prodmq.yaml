# Three brokers that fit on a small machine: mqctl install prodmq
format: 1                # file format version
release: prodmq          # Helm release, StatefulSet and Service name
namespace: rabbitmq      # created if it doesn't exist
replicas: 3              # tolerates the loss of one broker
resources:
  requests: {memory: 512Mi}   # the default is the full 1Gi limit
storage:
  size: 1Gi              # per broker; add `class: NAME` to pick a StorageClass
values:                  # additional chart values; see mqctl inspect
  # One Erlang scheduler per broker, not pinned to a core and with no busy waiting.
  # Remove this line if each broker has its own cores.
  erlangArguments: "+S 1:1 +stbt u +sbwt none +sbwtdcpu none +sbwtdio none"
