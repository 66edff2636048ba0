# A small RabbitMQ cluster: what tests/cluster/demo installs. Copy it to profiles/prodmq.yaml and make it yours.
format: 1                # of this file; always 1
release: prodmq          # name of the Helm release; StatefulSet, Service and pods are named after it
namespace: rabbitmq      # is created if it is not there
replicas: 3              # brokers; 3 keep a majority when one fails
storage:
  size: 1Gi              # of the volume of each broker; `class: NAME` beside it takes another than the default StorageClass
values:                  # anything else for the chart: its keys are in src/chart/builtin/values.yaml
  # For a small machine: one scheduler for each Erlang VM (+S 1:1), which sleeps when it has nothing to do (+sbwt… none); else
  # the idle schedulers of all brokers spin on the same cores. Take it out where each broker has cores of its own.
  erlangArguments: "+S 1:1 +sbwt none +sbwtdcpu none +sbwtdio none"
