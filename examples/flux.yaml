# A Flux HelmRelease that deploys these values:
#   mqctl export prodmq values > values.yaml
# Replace the URL and CHART_VERSION. The first two lines of values.yaml name the chart, version, release and namespace.
# Put the values in a ConfigMap, and commit it next to this file:
#   kubectl create configmap prodmq-values -n rabbitmq --from-file values.yaml --dry-run=client -o yaml
# See mqctl's docs/gitops.md for the Secrets and for publishing the chart.
apiVersion: source.toolkit.fluxcd.io/v1
kind: HelmRepository
metadata:
  name: prodmq
  namespace: rabbitmq
spec:
  url: https://charts.example   # for an oci:// URL, add `type: oci`
  interval: 10m
---
apiVersion: helm.toolkit.fluxcd.io/v2
kind: HelmRelease
metadata:
  name: prodmq
  namespace: rabbitmq
spec:
  releaseName: prodmq   # object names depend on it, including those of the volumes
  chart:
    spec:
      chart: mqctl-rabbitmq
      version: CHART_VERSION
      sourceRef: {kind: HelmRepository, name: prodmq}
  valuesFrom:
    - {kind: ConfigMap, name: prodmq-values}
  interval: 10m
  timeout: 10m   # match the profile's `timeouts.boot`
  # Don't turn on install or upgrade remediation. It uninstalls the release or rolls it back, and RabbitMQ can't be downgraded.
