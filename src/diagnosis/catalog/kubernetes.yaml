# Messages from kubectl, Helm, the API server, the scheduler, registries and the kubelet.
# `KnownMessage` in mod.rs describes the fields. The first message that matches a line is used.

- cause: the API server is not responding
  code: UNREACHABLE
  patterns:
    - Unable to connect to the server
    - '[Kk]ubernetes cluster unreachable'
    - was refused - did you specify
  fix: check your network connection and kubeconfig
  source: Kubernetes documentation, Troubleshooting kubectl
  example: 'Unable to connect to the server: dial tcp 10.0.0.1:6443: i/o timeout'

- cause: the context is not in your kubeconfig
  code: CONTEXT
  patterns:
    - context ".*" does not exist
    - context was not found
  run: kubectl config get-contexts
  source: client-go, `tools/clientcmd`
  example: 'error: context "prod" does not exist'

- cause: you're missing a Kubernetes permission
  code: RIGHTS
  patterns:
    - 'is forbidden: User .*cannot'
  fix: ask an administrator for the permission in the error message
  further_reading: Kubernetes documentation, Authorization
  example: 'pods is forbidden: User "ann" cannot list resource "pods" in API group ""'

- cause: the API server rejected your credentials
  code: RIGHTS
  patterns:
    - You must be logged in to the server
  fix: log in to the cluster again
  further_reading: Kubernetes documentation, Troubleshooting kubectl
  example: 'error: You must be logged in to the server (Unauthorized)'

- cause: the chart's Role grants a permission that you don't have yourself
  code: RIGHTS
  patterns:
    - is attempting to grant RBAC permissions not currently held
  fix: ask an administrator for the permissions in the error message
  further_reading: operate-first/support issue 266
  example: 'roles.rbac.authorization.k8s.io "q-endpoint-reader" is forbidden: user "ann" (groups=["system:authenticated"]) is attempting to grant RBAC permissions not currently held'

- cause: the namespace is being deleted
  code: NAMESPACE
  patterns:
    - because it is being terminated
  fix: wait until it is gone, or use another namespace
  risk: its volume claims will be deleted too
  source: Kubernetes, the admission plugin `NamespaceLifecycle`
  example: unable to create new content in namespace shop because it is being terminated

- cause: a resource quota rejected an object
  code: ADMISSION
  patterns:
    - exceeded quota
    - failed quota
  fix: set or lower the resources named in the error, or ask for a larger quota
  further_reading: Kubernetes documentation, Resource Quotas
  example: 'pods "q-0" is forbidden: exceeded quota: small, requested: limits.cpu=2'

- cause: no OpenShift security context constraint allows the pod
  code: ADMISSION
  patterns:
    - unable to validate against any security context constraint
  fix: remove the fields listed in the error, usually `runAsUser` and `fsGroup`
  further_reading: rabbitmq/cluster-operator issues 1135, 1692
  example: 'pods "q-0" is forbidden: unable to validate against any security context constraint: [provider "anyuid": Forbidden: not usable by user or serviceaccount]'

- cause: a policy rejected an object
  code: ADMISSION
  patterns:
    - violates PodSecurity
    - admission webhook.*denied
  fix: change the field mentioned in the error
  further_reading: Kubernetes documentation, Pod Security Admission
  example: 'pods "q-0" is forbidden: violates PodSecurity "restricted:latest": runAsUser=0'

- cause: Helm cannot change the release in its current state
  possible_causes:
    - another Helm operation is in progress or was interrupted
    - the first install failed
  code: HELM-PENDING
  patterns:
    - another operation \(install/upgrade/rollback\) is in progress
    - has no deployed releases
  run: mqctl abandon {name}
  remark: only if no other Helm command is running
  risk: a rollback may restart pods
  further_reading: helm/helm issues 4558, 7476
  example: 'Error: UPGRADE FAILED: another operation (install/upgrade/rollback) is in progress'

- cause: a Helm release with this name already exists
  code: RELEASE-TAKEN
  patterns:
    - cannot re-?use a name that is still in use
  fix: upgrade that release, or choose another name
  source: Helm, `pkg/action`
  example: 'Error: INSTALLATION FAILED: cannot re-use a name that is still in use'

- cause: the RabbitMQ Cluster Operator's resource definition isn't installed
  code: OPERATOR
  patterns:
    - no matches for kind \W+RabbitmqCluster
  fix: install the operator
  further_reading: RabbitMQ documentation, Installing the Cluster Operator
  example: no matches for kind "RabbitmqCluster" in version "rabbitmq.com/v1beta1"

- cause: the chart cannot find the existing password or Erlang cookie
  code: HELM-PASSWORDS
  patterns:
    - PASSWORDS ERROR
  run: mqctl plan {name}
  risk: none; but the brokers would refuse a new password
  further_reading: bitnami/charts issues 4939, 7079
  example: 'PASSWORDS ERROR: You must provide your current passwords when upgrading the release.'

- cause: the Helm release record uses a removed Kubernetes API
  code: RECORD-API
  patterns:
    - current release manifest contains removed kubernetes api
  run: mqctl doctor {name}
  source: Helm documentation, Deprecated Kubernetes APIs
  example: 'Error: UPGRADE FAILED: current release manifest contains removed kubernetes api(s) for this kubernetes version'

- cause: one of the chart's objects already exists but doesn't belong to the release
  code: OWNERSHIP
  patterns:
    - invalid ownership metadata
  run: mqctl plan {name}
  risk: none; but deleting a Secret also deletes the Erlang cookie in it
  further_reading: helm/charts issue 8510
  example: 'Service "q" exists and cannot be imported into the current release: invalid ownership metadata'

- cause: the change affects an immutable StatefulSet field
  code: IMMUTABLE
  patterns:
    - updates to statefulset spec for fields other than
    # Kubernetes 1.37 names the field instead. Other kinds have a selector too.
    - 'spec\.(volumeClaimTemplates|serviceName|podManagementPolicy): Invalid value: .*field is immutable'
    - 'StatefulSet\S* \S+ is invalid: \[?spec\.selector: Invalid value: .*field is immutable'
  run: mqctl upgrade {name} --recreate-statefulset
  further_reading: helm/charts issues 6885, 7070
  example: 'spec: Forbidden: updates to statefulset spec for fields other than ''replicas'' and ''template'' are forbidden'

- cause: the chart rejects non-Bitnami images
  code: IMG
  patterns:
    - Original containers have been substituted
  fix: set `global.security.allowInsecureImages` to true in the chart values
  further_reading: bitnami/charts issue 30850
  example: 'ERROR: Original containers have been substituted for unrecognized ones.'

- cause: a disruption budget is blocking an eviction
  possible_causes:
    - another broker isn't ready
    - the budget never allows a disruption
  code: PDB-DRAIN
  patterns:
    - would violate the pod's disruption budget
  run: mqctl doctor {name}
  risk: none; but without the budget, queues may lose their majority
  further_reading: rabbitmq/cluster-operator issues 18, 512
  example: Cannot evict pod as it would violate the pod's disruption budget.

- cause: the StorageClass does not exist
  code: STORAGE-CLASS
  patterns:
    - storageclass.storage.k8s.io ".*" not found
  run: kubectl get storageclasses
  further_reading: Kubernetes documentation, Storage Classes
  example: storageclass.storage.k8s.io "fast" not found

- cause: the volume cannot be expanded
  possible_causes:
    - its StorageClass doesn't allow expansion
    - its claim has no StorageClass
  code: VOLUMES
  patterns:
    - only dynamically provisioned pvc can be resized
  run: kubectl get storageclasses
  source: Kubernetes, the `PersistentVolumeClaimResize` admission plugin
  example: 'persistentvolumeclaims "data-q-0" is forbidden: only dynamically provisioned pvc can be resized'

- cause: no volume is available for a claim
  code: PVC-PENDING
  patterns:
    - unbound immediate PersistentVolumeClaims
    - no persistent volumes available
  run: mqctl doctor {name}
  remark: finds a StorageClass for it
  further_reading: bitnami/charts issues 2306, 4827
  example: no persistent volumes available for this claim and no storage class is set

- cause: a volume claim is waiting for the provisioner {key}
  code: PVC-PENDING
  patterns:
    - 'for a volume to be created,? either by (the )?external provisioner \\?["''](?<key>[\w./-]+)'
  fix: if the claim stays pending, check that {key} is installed and running
  source: Kubernetes, the event `ExternalProvisioning`
  example: Waiting for a volume to be created either by the external provisioner 'ebs.csi.aws.com' or manually by the system administrator.

- cause: an admission webhook is not responding
  code: ADMISSION
  origin: admission
  patterns:
    - failed calling webhook "(?<key>[^"]+)"
  run: kubectl get validatingwebhookconfigurations,mutatingwebhookconfigurations
  remark: helps you find the unresponsive Service behind {key}
  source: Kubernetes, `k8s.io/apiserver/pkg/util/webhook`
  example: 'Internal error occurred: failed calling webhook "policy.example.com": connect: connection refused'

- cause: the StatefulSet's name is too long for its pods' revision label
  code: ADMISSION
  origin: admission
  patterns:
    - 'metadata\.labels: Invalid value: "[a-z0-9.-]+-[4-9bcdf]{6,10}": must be no more than 63'
  fix: recreate the StatefulSet with a name of at most 52 characters
  risk: the new StatefulSet won't use any volumes of the old one
  source: seen with a 58-character name
  example: 'Pod "q-0" is invalid: metadata.labels: Invalid value: "q-b8bb8d465": must be no more than 63 characters'

- cause: the pod's service account does not exist
  code: ADMISSION
  origin: admission
  patterns:
    - serviceaccount "[^"]+" not found
  fix: reapply the release
  computed: reapply
  source: Kubernetes, `plugin/pkg/admission/serviceaccount`
  example: 'error looking up service account shop/q: serviceaccount "q" not found'

- cause: no node has enough free {resource}
  code: UNSCHEDULABLE
  origin: scheduler
  patterns:
    - Insufficient (?<resource>cpu|memory|ephemeral-storage)
  fix: lower the resource requests, or add a node
  computed: smaller-request
  source: Kubernetes, `pkg/scheduler/framework/plugins`
  example: '0/3 nodes are available: 3 Insufficient memory.'

- cause: no node can reach the pod's volume
  code: UNSCHEDULABLE
  origin: scheduler
  patterns:
    - volume node affinity conflict
    - no available volume zone
    - PersistentVolume's node affinity
  fix: make room on a node that can reach it
  computed: node-of-volume
  risk: none; but deleting the claim loses this broker's data
  source: Kubernetes, `pkg/scheduler/framework/plugins`
  example: '0/3 nodes are available: 3 node(s) didn''t match PersistentVolume''s node affinity.'

- cause: no available volume matches the pod's claim
  code: UNSCHEDULABLE
  origin: scheduler
  patterns:
    - didn't find available persistent volumes to bind
  fix: create a matching PersistentVolume on a node that can run the pod
  source: Kubernetes, the scheduler's volume binding
  example: '0/3 nodes are available: 3 node(s) didn''t find available persistent volumes to bind.'

- cause: the nodes are cordoned
  code: UNSCHEDULABLE
  origin: scheduler
  patterns:
    - were unschedulable
    - 'unschedulable: \}'
  run: kubectl uncordon NODE
  remark: for a node that `kubectl get nodes` shows as SchedulingDisabled
  source: Kubernetes, `pkg/scheduler/framework/plugins`
  example: '0/3 nodes are available: 3 node(s) were unschedulable.'

- cause: a node has the {taint} condition
  code: UNSCHEDULABLE
  origin: scheduler
  patterns:
    - taint\S* \{node\.kubernetes\.io/(?<taint>not-ready|unreachable|(disk|memory|pid)-pressure|network-unavailable)
  run: kubectl describe nodes
  remark: shows which node has the {taint} condition
  source: Kubernetes, `pkg/scheduler/framework/plugins`, until kubernetes/kubernetes pull request 134740
  example: '0/3 nodes are available: 3 node(s) had untolerated taint {node.kubernetes.io/disk-pressure: }.'

- cause: anti-affinity rules keep the pod off the remaining nodes
  code: UNSCHEDULABLE
  origin: scheduler
  patterns:
    - anti-affinity
  fix: add a node, or let brokers share one
  computed: any-node
  risk: brokers on the same node fail together
  source: Kubernetes, `pkg/scheduler/framework/plugins`
  example: '0/3 nodes are available: 3 node(s) didn''t match pod anti-affinity rules.'

- cause: no node satisfies the topology spread constraints
  possible_causes:
    - a zone has no usable node
    - the nodes don't have the topology label
  code: UNSCHEDULABLE
  origin: scheduler
  patterns:
    - topology spread constraints
  fix: if you can't add or label a node, stop spreading the brokers
  computed: any-zone
  risk: brokers in the same zone fail together
  source: Kubernetes, `pkg/scheduler/framework/plugins`
  example: '0/3 nodes are available: 3 node(s) didn''t match pod topology spread constraints.'

- cause: no node has the labels that the pod requires
  code: UNSCHEDULABLE
  origin: scheduler
  patterns:
    - node selector
    - node affinity
  run: kubectl get pod {pod} --output jsonpath={.spec.nodeSelector}{.spec.affinity.nodeAffinity}
  remark: shows the required node labels
  computed: label-node
  source: Kubernetes, `pkg/scheduler/framework/plugins`
  example: '0/3 nodes are available: 3 node(s) didn''t match Pod''s node affinity/selector.'

- cause: the nodes have reached their pod, volume or port limit
  code: UNSCHEDULABLE
  origin: scheduler
  patterns:
    - Too many pods
    - max volume count
    - free ports
  fix: add a node
  source: Kubernetes, `pkg/scheduler/framework/plugins`
  example: '0/3 nodes are available: 3 node(s) exceed max volume count.'

- cause: the pod does not tolerate the taint {taint}
  code: UNSCHEDULABLE
  origin: scheduler
  patterns:
    - taint\S* \{(?<taint>[^:}= ]+)
  fix: add a toleration
  computed: toleration
  source: Kubernetes, `pkg/scheduler/framework/plugins`, until kubernetes/kubernetes pull request 134740
  example: '0/3 nodes are available: 3 node(s) had untolerated taint {dedicated: database}.'

- cause: the pod does not tolerate a node's taint
  possible_causes:
    - the nodes are reserved for other workloads
    - a node isn't ready, or is low on memory or disk space
  code: UNSCHEDULABLE
  origin: scheduler
  patterns:
    - untolerated taint
  run: kubectl describe nodes
  remark: shows the taints; if one is intentional, add a toleration for it
  source: Kubernetes, `pkg/scheduler/framework/plugins`, since kubernetes/kubernetes pull request 134740
  example: '0/3 nodes are available: 3 node(s) had untolerated taint(s).'

- cause: the pod's volume claim is missing or is being deleted
  code: UNSCHEDULABLE
  origin: scheduler
  patterns:
    - '(?i:persistentvolumeclaim)'
  run: kubectl get persistentvolumeclaims
  source: Kubernetes, `pkg/scheduler/framework/plugins`
  example: '0/3 nodes are available: persistentvolumeclaim "data-q-0" not found.'

- cause: the storage backend refused to create the volume
  possible_causes:
    - it's out of space or over its quota
    - it doesn't offer volumes of this size
  code: PVC-PENDING
  origin: claim
  patterns:
    - (?i:resourceexhausted|(not enough|insufficient|no) (free )?(space|storage)|quota|capacity)
  fix: if it's out of space, free up space in the storage backend, or delete the pending claim and use a smaller `storage.size`
  computed: edit
  further_reading: kubernetes-csi/external-provisioner pull request 675; kadalu/kadalu issue 1066
  example: 'failed to provision volume with StorageClass "fast": rpc error: code = ResourceExhausted'

- cause: the registry is rate-limiting image pulls
  code: IMG
  origin: registry
  patterns:
    - toomanyrequests
    - '429 Too Many Requests'
    - rate limit
  fix: host the image in your own registry, or add a pull Secret
  computed: edit
  further_reading: containerd, `remotes/docker`; Kubernetes documentation, Images
  example: 'Failed to pull image "rabbitmq:4": 429 Too Many Requests'

- cause: the image is not available for the node's architecture
  code: IMG
  origin: registry
  patterns:
    - no match for platform
    - no matching manifest
  fix: use an `image` built for the nodes' architecture
  computed: edit
  source: containerd, `core/images`
  example: 'Failed to pull image "rabbitmq:4": no match for platform in manifest: not found'

- cause: the node does not trust the registry's certificate
  code: IMG
  origin: registry
  patterns:
    - certificate signed by unknown authority
  fix: add the registry's CA certificate to the container runtime on each node
  source: Go, `crypto/x509`, in the container runtime
  example: 'Failed to pull image "rabbitmq:4": x509: certificate signed by unknown authority'

- cause: the node rejects the registry's certificate
  possible_causes:
    - the certificate has expired or is for another hostname
    - the node's clock is wrong
    - a proxy is intercepting the connection
  code: IMG
  origin: registry
  patterns:
    - x509
  fix: check the registry's certificate from the node
  source: Go, `crypto/x509`, in the container runtime
  example: 'Failed to pull image "rabbitmq:4": x509: certificate has expired or is not yet valid'

- cause: the node cannot reach the registry
  possible_causes:
    - a firewall or proxy is blocking the node
    - the registry's hostname is misspelled
    - the registry or the node's DNS server is down
  code: IMG
  origin: registry
  patterns:
    - no such host|i/o timeout|deadline exceeded|TLS handshake timeout
    - connection refused|no route to host|connection reset
  fix: if the nodes have no access to this registry, pull the image from a registry that the nodes can reach
  computed: other-registry
  source: Go, `net` and `net/http`, in the container runtime
  example: 'Failed to pull image "rabbitmq:4": dial tcp: lookup hub.example.com: no such host'

- cause: the node doesn't have the image and isn't allowed to pull it
  code: IMG
  origin: registry
  patterns:
    - ErrImageNeverPull
    - is not present with pull policy of Never
  fix: set the pull policy to `IfNotPresent`
  computed: pull-policy
  source: kubelet, `pkg/kubelet/images`
  example: 'Error: ErrImageNeverPull'

- cause: the node's disk has no room for the image
  code: IMG
  origin: registry
  patterns:
    - no space left on device
  fix: delete unused images on the node, or expand its disk
  further_reading: Linux, `ENOSPC`, in the container runtime
  example: 'Failed to pull image "rabbitmq:4": write /var/lib/containerd/data: no space left on device'

- cause: the registry denied access to the image
  possible_causes:
    - the image is private, and the pull Secret is missing or has expired
    - the repository is misspelled or doesn't exist
  code: IMG
  origin: registry
  patterns:
    - '(?i:unauthorized|authentication required|no basic auth credentials|403 forbidden)'
    - '(?i:access (to the resource is )?denied|authorization failed)'
  fix: if the image is private, add a pull Secret
  computed: pull-secret
  source: containerd, `remotes/docker`
  further_reading: Kubernetes documentation, Images
  example: 'Failed to pull image "rabbitmq:4": unexpected status from HEAD request to https://hub.example.com/v2/rabbitmq/manifests/4: 401 Unauthorized'

- cause: the image cannot be pulled
  possible_causes:
    - its name or tag is wrong
    - the registry requires a login
    - the node cannot reach the registry
  code: IMG
  symptom: true
  patterns:
    - ImagePullBackOff|ErrImagePull|Failed to pull image
    - Back-off pulling image
  run: mqctl doctor {name}
  source: kubelet, `pkg/kubelet/images`
  example: 'Failed to pull image "rabbitmq:4": not found'

- cause: the probe is timing out
  possible_causes:
    - its timeout is too short for a slow or busy node
    - the broker is overloaded
    - DNS lookups in the pod are slow
  code: NOT-READY
  origin: probe
  patterns:
    - 'probe (failed|errored).*([Tt]imed out|i/o timeout|[Dd]eadline ?[Ee]xceeded|Client\.Timeout)'
  fix: raise the probe's `timeoutSeconds`, or use a TCP probe on the AMQP port
  computed: longer-timeout
  further_reading: RabbitMQ documentation, Monitoring, "Health Checks as Readiness Probes"
  example: 'Readiness probe failed: command timed out: "rabbitmq-diagnostics -q check_running" timed out after 1s'

- cause: the broker rejects the probe's password
  code: NOT-READY
  origin: probe
  name: probe-refused
  patterns:
    - 'probe failed.*(error: 401|statuscode: 401|401 Unauthorized|not_authori[sz]ed)'
  fix: use a TCP probe on the AMQP port
  computed: simpler-probe
  source: seen with bitnami/rabbitmq 16.0.16
  example: 'Liveness probe failed: curl: (22) The requested URL returned error: 401'

- cause: the probe's URL returns 404
  possible_causes:
    - '`management.path_prefix` moved the API'
    - this RabbitMQ version doesn't have that endpoint
    - the probe has the wrong path or port
  code: NOT-READY
  origin: probe
  patterns:
    - 'probe (failed|errored).*(error|statuscode): 404'
  fix: use a TCP probe on the AMQP port
  computed: simpler-probe
  further_reading: RabbitMQ documentation, Management Plugin, "Path Prefix"
  example: 'Readiness probe failed: HTTP probe failed with statuscode: 404'

- cause: the probe uses a command that this image doesn't have
  code: NOT-READY
  origin: probe
  patterns:
    - 'probe (failed|errored).*(: (command )?not found|Command ''[^'']+'' not found|executable file not found)'
  fix: use a TCP probe on the AMQP port
  computed: simpler-probe
  further_reading: RabbitMQ documentation, Monitoring, "Health Checks as Readiness Probes"
  example: 'Readiness probe failed: sh: 1: curl: not found'

- cause: Kubernetes cannot verify that it runs as a non-root user
  code: NOT-READY
  origin: pod
  patterns:
    - image will run as root|image has non-numeric user
  fix: set a numeric `runAsUser`
  computed: numeric-user
  source: kubelet, `pkg/kubelet/kuberuntime`
  example: container has runAsNonRoot and image will run as root

- cause: a required Secret does not exist
  code: NOT-READY
  origin: pod
  patterns:
    - secret "(?<secret>[^"]+)" not found
  fix: restore the Secret
  computed: restore-secret
  further_reading: kubelet, `pkg/kubelet/kubelet_pods.go` and `pkg/volume/secret`
  example: 'Error: secret "q-rabbitmq" not found'

- cause: a mounted Secret is missing a key
  code: NOT-READY
  origin: pod
  patterns:
    - references non-existent secret key
  fix: restore the key
  computed: restore-secret
  source: kubelet, `pkg/volume/secret`
  example: 'MountVolume.SetUp failed for volume "tls" : references non-existent secret key: ca.crt'

- cause: the Secret {secret} has no key `{key}`
  code: NOT-READY
  origin: pod
  patterns:
    - couldn't find key (?<key>\S+) in Secret (?<secret>\S+)
  fix: reapply the release
  computed: reapply
  source: kubelet, `pkg/kubelet/kubelet_pods.go`
  example: 'Error: couldn''t find key password in Secret shop/q'

- cause: the ConfigMap `{key}` does not exist
  code: NOT-READY
  origin: pod
  patterns:
    - configmap "(?<key>[^"]+)" not found
  fix: reapply the release
  computed: reapply
  further_reading: kubelet, `pkg/kubelet/kubelet_pods.go` and `pkg/volume/configmap`
  example: 'MountVolume.SetUp failed for volume "conf" : configmap "q" not found'

- cause: its volume is still attached to another node
  code: NOT-READY
  origin: pod
  patterns:
    - Multi-Attach error for volume
    - Waiting for detach for volume
  fix: detach it from that node
  computed: detach-volume
  source: Kubernetes, `pkg/controller/volume/attachdetach`
  further_reading: kubernetes/kubernetes pull request 138837
  example: Multi-Attach error for volume "pvc-1" Volume is already exclusively attached to one node

- cause: the file system on its volume is damaged
  code: NOT-READY
  origin: pod
  patterns:
    - '''fsck'' found errors on device'
    - UNEXPECTED INCONSISTENCY
  fix: take a volume snapshot, then run `fsck` on its node
  risk: '`fsck` may remove damaged files'
  further_reading: kubernetes/kubernetes issue 94970; longhorn/longhorn issue 2644
  example: 'MountVolume.MountDevice failed for volume "pvc-1" : ''fsck'' found errors on device /dev/sdb but could not correct them'

- cause: the storage driver {key} is not registered on its node
  code: NOT-READY
  origin: pod
  patterns:
    - driver name (?<key>[\w.-]+) not found in the list of registered CSI drivers
  run: kubectl get pods --all-namespaces --field-selector spec.nodeName={node}
  remark: shows whether the driver is running there
  further_reading: kubernetes-sigs/aws-efs-csi-driver issue 180; ceph/ceph-csi issue 710
  example: 'MountVolume.MountDevice failed for volume "pvc-1" : driver name rbd.csi.ceph.com not found in the list of registered CSI drivers'

- cause: mounting its volumes timed out
  possible_causes:
    - the volume is still attached to another node
    - a mounted Secret or ConfigMap is missing
    - the storage driver is down, or is still applying `fsGroup` to a large volume
  code: NOT-READY
  origin: pod
  patterns:
    - Unable to attach or mount volumes
  run: kubectl get volumeattachments
  remark: shows which node the volume is attached to
  source: kubelet, `pkg/kubelet/kubelet.go` and `pkg/kubelet/volumemanager`
  example: 'Unable to attach or mount volumes: unmounted volumes=[data], unattached volumes=[data], failed to process volumes=[]: timed out waiting for the condition'

- cause: its node cannot create the pod sandbox
  possible_causes:
    - the network plugin is down or has run out of IP addresses
    - the node cannot pull the pause image
    - the container runtime rejects a pod setting, such as a sysctl or a tiny memory limit
  code: NOT-READY
  origin: pod
  patterns:
    - Failed to create pod sandbox
  run: kubectl get pods --all-namespaces --field-selector spec.nodeName={node}
  remark: shows whether the network plugin is running
  source: kubelet, `pkg/kubelet/kuberuntime`; containerd, `internal/cri/server`
  example: 'Failed to create pod sandbox: rpc error: code = Unknown desc = failed to setup network for sandbox'

- cause: its container cannot run its command
  possible_causes:
    - the image wasn't built for this chart
    - the command is misspelled or isn't executable
    - a volume is mounted over the program
  code: NOT-READY
  origin: pod
  patterns:
    - OCI runtime create failed.* exec
    - 'executable file (`[^`]+` )?not found'
  fix: if the image doesn't match the chart, use an `image` built for this chart
  computed: edit
  source: containerd, `cmd/containerd-shim-runc-v2`
  further_reading: opencontainers/runc issue 4713; containers/crun issue 1664
  example: 'exec: "bash": executable file not found in $PATH'

- cause: its volume cannot be mounted
  code: NOT-READY
  origin: pod
  patterns:
    - '(AttachVolume|MountVolume|MountDevice|WaitForAttach)\S* failed for volume'
  fix: check the volume's storage backend
  computed: describe-volume
  source: Kubernetes, `pkg/volume/util/operationexecutor`
  example: 'AttachVolume.Attach failed for volume "pvc-1" : rpc error: code = Internal'

- cause: its node ran low on {resource} and evicted it
  code: NOT-READY
  origin: pod
  patterns:
    - 'The node was low on resource: (?<resource>[\w-]+)'
  fix: free up {resource} on the node
  run: kubectl delete pod {pod}
  further_reading: kubernetes/kubernetes issue 91600
  example: 'The node was low on resource: ephemeral-storage. Threshold quantity: 1Gi, available: 777784Ki.'

- cause: its node didn't have enough {resource} and rejected it
  code: NOT-READY
  origin: pod
  patterns:
    - 'Node didn''t have enough resource: (?<resource>[\w-]+)'
  run: kubectl delete pod {pod}
  remark: reschedules the pod
  further_reading: kubernetes/kubernetes issue 70618
  example: 'Node didn''t have enough resource: ephemeral-storage, requested: 10485760, used: 0, capacity: 0'

- cause: a node has run out of inotify instances or file descriptors
  code: NOT-READY
  patterns:
    - failed to create fsnotify watcher
  fix: raise `fs.inotify.max_user_instances` on the node
  further_reading: k0sproject/k0s issue 8113
  example: 'failed to create fsnotify watcher: too many open files'

- cause: ran out of memory, and the kernel killed a process
  code: NODE-WARNING
  origin: node
  patterns:
    - 'System OOM encountered'
  fix: give every pod on the node a memory limit and an equal request
  run: kubectl describe node {node}
  risk: a killed broker loses unconfirmed messages
  source: kubelet, `pkg/kubelet/oom`
  example: 'System OOM encountered, victim process: beam.smp, pid: 4711'

- cause: is low on {resource} and is evicting pods
  code: NODE-WARNING
  origin: node
  patterns:
    - 'Attempting to reclaim (?<resource>[\w-]+)'
  fix: free up {resource} on the node
  run: kubectl describe node {node}
  risk: an evicted broker with a local volume stays down until this is fixed
  source: kubelet, `pkg/kubelet/eviction`
  example: 'Attempting to reclaim ephemeral-storage'

- cause: has a full disk, even after deleting unused images
  code: NODE-WARNING
  origin: node
  patterns:
    - '[Ff]ailed to garbage collect required amount of images'
    - 'Insufficient free disk space on the node'
  fix: free up space or expand the disk
  run: kubectl describe node {node}
  risk: brokers with volumes on that disk will block publishers
  source: kubelet, `pkg/kubelet/images`
  example: 'Failed to garbage collect required amount of images. Attempted to free 2147483648 bytes'

- cause: was rebooted
  code: NODE-WARNING
  origin: node
  patterns:
    - 'has been rebooted, boot id'
  fix: drain nodes before rebooting them
  run: kubectl describe node {node}
  risk: its brokers lost any unconfirmed messages
  source: kubelet, `pkg/kubelet/nodestatus`
  example: 'Node worker-1 has been rebooted, boot id: 7c1e'

- cause: reported a disk or file system error
  code: NODE-WARNING
  origin: node
  patterns:
    - 'Remounting filesystem read-only'
    - 'EXT4-fs error'
    - 'Buffer I/O error'
  fix: check which device it is, and repair, reattach or replace it
  run: kubectl describe node {node}
  risk: files on its local volumes may be damaged
  source: kubernetes/node-problem-detector, `config`
  example: 'EXT4-fs (sda1): Remounting filesystem read-only'

- cause: a container ran out of memory and was killed
  possible_causes:
    - its memory limit is too low for the load
    - the broker doesn't know its limit, so it blocks publishers too late
    - the node itself ran out of memory
    - if it never logged anything, an older image sized Erlang's port table for a huge open file limit
  code: MEM
  patterns:
    - OOMKilled
    - '[Oo]ut of memory: Kill(ed)? process|invoked oom-killer|oom-kill:constraint|oom_reaper: reaped'
  run: mqctl doctor {name}
  risk: unconfirmed messages are lost each time
  further_reading: Kubernetes documentation, Resource Management; Linux, `mm/oom_kill.c`
  example: 'Reason: OOMKilled'

- cause: the {probe} probe is restarting the broker
  possible_causes:
    - the probe doesn't allow enough time for a boot
    - the broker is stuck or overloaded
    - the probe's command, path or password is wrong
  code: PROBE-KILL
  name: killed-by-probe
  patterns:
    - Container (?<container>\S+) failed (?<probe>liveness|startup) probe
  run: mqctl doctor {name}
  source: kubelet, `pkg/kubelet/kuberuntime`
  example: Container rabbitmq failed liveness probe, will be restarted
