# The rules of a strict cluster. strict_rules.rs replaces the words in capitals.
apiVersion: v1
kind: Namespace
metadata:
  name: NAMESPACE
  labels: {pod-security.kubernetes.io/enforce: restricted}
  annotations: {openshift.io/sa.scc.uid-range: ASSIGNED_ID/10000}
---
# Room for two brokers and one more pod.
apiVersion: v1
kind: ResourceQuota
metadata: {name: team, namespace: NAMESPACE}
spec:
  hard: {requests.cpu: 200m, requests.memory: 768Mi, limits.cpu: 3, limits.memory: 1536Mi}
---
# Charts detect OpenShift by this API group.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: securitycontextconstraints.security.openshift.io, labels: {e2e/cluster-wide: ""}}
spec:
  group: security.openshift.io
  scope: Cluster
  names: {kind: SecurityContextConstraints, plural: securitycontextconstraints}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
---
# Like OpenShift's `restricted-v2`, this policy fills in missing ids, and the next one rejects all other ids.
apiVersion: admissionregistration.k8s.io/v1beta1
kind: MutatingAdmissionPolicy
metadata: {name: NAMESPACE, labels: {e2e/cluster-wide: ""}}
spec:
  matchConstraints:
    namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: NAMESPACE}}
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]
  reinvocationPolicy: Never
  mutations:
    - patchType: JSONPatch
      jsonPatch:
        expression: >-
          ["runAsUser", "fsGroup"].filter(key, !(key in object.spec.securityContext))
          .map(key, JSONPatch{op: "add", path: "/spec/securityContext/" + key, value: ASSIGNED_ID})
---
apiVersion: admissionregistration.k8s.io/v1beta1
kind: MutatingAdmissionPolicyBinding
metadata: {name: NAMESPACE, labels: {e2e/cluster-wide: ""}}
spec: {policyName: NAMESPACE}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: NAMESPACE, labels: {e2e/cluster-wide: ""}}
spec:
  matchConstraints:
    namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: NAMESPACE}}
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]
  variables:
    - name: containers
      expression: object.spec.containers + object.spec.?initContainers.orValue([])
  validations:
    - message: unable to validate against any security context constraint
      expression: >-
        (variables.containers + [object.spec]).all(c, ["runAsUser", "runAsGroup", "fsGroup"].all(key,
        !(key in c.securityContext) || c.securityContext[key] == ASSIGNED_ID))
    - message: the root file system must be read-only
      expression: variables.containers.all(c, c.securityContext.?readOnlyRootFilesystem.orValue(false))
    - message: images must come from the registry REGISTRY/
      expression: variables.containers.all(c, c.image.startsWith("REGISTRY/"))
    # Otherwise a pod without the pull secret could use the image that another pod has pulled.
    - message: imagePullPolicy must be Always
      expression: variables.containers.all(c, c.imagePullPolicy == "Always")
    - message: each container needs a liveness probe and a readiness probe
      expression: object.spec.containers.all(c, has(c.livenessProbe) && has(c.readinessProbe))
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: NAMESPACE, labels: {e2e/cluster-wide: ""}}
spec: {policyName: NAMESPACE, validationActions: [Deny]}
