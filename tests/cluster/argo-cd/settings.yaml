# Argo CD's default settings, limited to one namespace. tests/cluster/gitops fills in its name.
apiVersion: v1
kind: ConfigMap
metadata: {name: argocd-cm, labels: {app.kubernetes.io/part-of: argocd}}
---
apiVersion: v1
kind: Secret
metadata: {name: argocd-secret, labels: {app.kubernetes.io/part-of: argocd}}
stringData: {server.secretkey: unused}
---
apiVersion: v1
kind: Secret
metadata: {name: in-cluster, labels: {argocd.argoproj.io/secret-type: cluster}}
stringData: {name: in-cluster, server: "https://kubernetes.default.svc", namespaces: TARGET, config: "{}"}
---
apiVersion: argoproj.io/v1alpha1
kind: AppProject
metadata: {name: default}
spec:
  sourceRepos: ["*"]
  destinations: [{server: "*", namespace: TARGET}]
