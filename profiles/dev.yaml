# One broker for development: mqctl install dev
format: 1
namespace: rabbitmq-dev
replicas: 1              # clients have no broker while it restarts
storage:
  size: 1Gi
