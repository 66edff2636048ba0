# With this file, `helmfile sync` deploys these values:
#   mqctl export prodmq values > values.yaml
# The first two lines of values.yaml name the chart, version, release and namespace.
# See mqctl's docs/gitops.md for the Secrets.
releases:
  - name: prodmq   # object names depend on it, including those of the volumes
    namespace: rabbitmq
    # kubeContext: prod   # set this if the profile has a `context`
    chart: ./charts/rabbitmq   # from `mqctl export chart charts/rabbitmq`; without the ./, it would mean REPO/CHART
    values: [values.yaml]
    createNamespace: false   # it already holds the credentials, and trying to create it takes cluster-wide permissions
    atomic: false   # never roll back automatically, because RabbitMQ can't be downgraded
