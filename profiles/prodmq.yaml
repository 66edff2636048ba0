# Three brokers that fit on a small computer: mqctl install prodmq
format: 1                # version of the file format
release: prodmq          # name of the Helm release, the StatefulSet and the Service
namespace: rabbitmq      # mqctl creates it if it does not exist
replicas: 3              # 3 brokers survive the failure of one
resources:
  requests: {memory: 512Mi}   # by default, each broker reserves its whole limit of 1Gi
storage:
  size: 1Gi              # volume of each broker; add `class: NAME` for another StorageClass
values:                  # other values of the chart: mqctl chart values
  # One Erlang scheduler for each broker, which sleeps when it is idle.
  # Remove this line if each broker has its own cores.
  erlangArguments: "+S 1:1 +sbwt none +sbwtdcpu none +sbwtdio none"
