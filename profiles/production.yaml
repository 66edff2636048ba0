# Three larger brokers for data that matters: mqctl install production
format: 1
namespace: rabbitmq-production
protected: true                   # a purge needs the release name, typed at a terminal
version: 4.3.6                    # stays the same if a newer mqctl has another default
replicas: 3
resources:
  requests: {cpu: 2000m}
  limits: {memory: 4Gi}
storage:
  size: 50Gi
# context: prod-eu1               # refuse every other kube context
# tls: {secret: production-tls}   # see docs/tls.md
