# An Argo CD Application that deploys these values:
#   mqctl export prodmq values > values.yaml
# Commit values.yaml, whose first two lines name the chart, version, release and namespace.
# Replace the two URLs and CHART_VERSION.
# Export without --offline: Argo CD can't look up existing volumes, so the values have to describe them.
# See mqctl's docs/gitops.md for the Secrets and for publishing the chart.
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata:
  name: prodmq   # use the release name, because Argo CD may copy this into the app.kubernetes.io/instance label
  namespace: argocd
spec:
  project: default
  destination:
    server: https://kubernetes.default.svc
    namespace: rabbitmq
  sources:
    - repoURL: https://charts.example   # for an OCI registry, leave out oci://
      chart: mqctl-rabbitmq
      targetRevision: CHART_VERSION
      helm:
        releaseName: prodmq   # object names depend on it, including those of the volumes
        # Don't paste the values into valuesObject: `kubectl apply` drops null, which Helm needs to unset a default.
        valueFiles: [$values/values.yaml]
    - repoURL: https://git.example/ops.git
      targetRevision: main
      ref: values
  # Before you add an automated `syncPolicy`, read "Operate the release" in docs/gitops.md.
