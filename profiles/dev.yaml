# One broker for development: mqctl install dev
format: 1
namespace: rabbitmq-dev
replicas: 1              # unavailable during restarts
storage:
  size: 1Gi
