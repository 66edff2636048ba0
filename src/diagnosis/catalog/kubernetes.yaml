# Messages from kubectl, Helm, the API server, the scheduler, registries and the kubelet.
# `KnownMessage` in mod.rs describes the fields. The first message that matches a line is used.

- cause: the API server is not responding
  code: UNREACHABLE
  origin: pasted
  patterns:
    - Unable to connect to the server
    - '[Kk]ubernetes cluster unreachable'
    - was refused - did you specify
  fix: check your network connection and kubeconfig
  risk: none
  source: Kubernetes documentation, Troubleshooting kubectl
  example: 'Unable to connect to the server: dial tcp 10.0.0.1:6443: i/o timeout'

- cause: the context is not in your kubeconfig
  code: CONTEXT
  origin: pasted
  patterns:
    - context ".*" does not exist
    - context was not found
  run: kubectl config get-contexts
  risk: none
  source: client-go, `tools/clientcmd`
  example: 'error: context "prod" does not exist'

- cause: you're missing a Kubernetes permission
  code: RIGHTS
  origin: pasted
  patterns:
    - 'is forbidden: User .*cannot'
  fix: ask an administrator for the permission in the error message
  risk: none
  source: Kubernetes documentation, Authorization
  example: 'pods is forbidden: User "ann" cannot list resource "pods" in API group ""'

- cause: the chart's Role grants a permission that you don't have yourself
  code: RIGHTS
  origin: pasted
  patterns:
    - is attempting to grant RBAC permissions not currently held
  fix: ask an administrator for the permissions in the error message
  risk: none
  source: operate-first/support issue 266
  example: 'roles.rbac.authorization.k8s.io "q-endpoint-reader" is forbidden: user "ann" (groups=["system:authenticated"]) is attempting to grant RBAC permissions not currently held'

- cause: the namespace is being deleted
  code: NAMESPACE
  origin: pasted
  patterns:
    - because it is being terminated
  fix: wait until it is gone, or use another namespace
  risk: its volume claims will be deleted too
  source: Kubernetes, the admission plugin `NamespaceLifecycle`
  example: unable to create new content in namespace shop because it is being terminated

- cause: a resource quota rejected an object
  code: ADMISSION
  origin: pasted
  patterns:
    - exceeded quota
    - failed quota
  fix: lower the resource requests, or ask for a larger quota
  risk: none
  source: Kubernetes documentation, Resource Quotas
  example: 'pods "q-0" is forbidden: exceeded quota: small, requested: limits.cpu=2'

- cause: no OpenShift security context constraint allows the pod
  code: ADMISSION
  origin: pasted
  patterns:
    - unable to validate against any security context constraint
  fix: remove the fields listed in the error, usually `runAsUser` and `fsGroup`
  risk: none
  source: rabbitmq/cluster-operator issues 1135, 1692
  example: 'pods "q-0" is forbidden: unable to validate against any security context constraint: [provider "anyuid": Forbidden: not usable by user or serviceaccount]'

- cause: a policy rejected an object
  code: ADMISSION
  origin: pasted
  patterns:
    - violates PodSecurity
    - admission webhook.*denied
  fix: change the field mentioned in the error
  risk: none
  source: Kubernetes documentation, Pod Security Admission
  example: 'pods "q-0" is forbidden: violates PodSecurity "restricted:latest": runAsUser=0'

- cause: another Helm operation is in progress or was interrupted
  code: HELM-PENDING
  origin: pasted
  patterns:
    - another operation \(install/upgrade/rollback\) is in progress
    - has no deployed releases
  run: mqctl abandon {name}
  risk: a rollback may restart pods
  source: helm/helm issues 4558, 7476
  example: 'Error: UPGRADE FAILED: another operation (install/upgrade/rollback) is in progress'

- cause: the chart cannot find the existing password or Erlang cookie
  code: HELM-PASSWORDS
  origin: pasted
  patterns:
    - PASSWORDS ERROR
  run: mqctl plan {name}
  risk: none; but the brokers would refuse a new password
  source: bitnami/charts issues 4939, 7079
  example: 'PASSWORDS ERROR: You must provide your current passwords when upgrading the release.'

- cause: the Helm release record uses a removed Kubernetes API
  code: RECORD-API
  origin: pasted
  patterns:
    - current release manifest contains removed kubernetes api
  run: mqctl doctor {name}
  risk: none
  source: Helm documentation, Deprecated Kubernetes APIs
  example: 'Error: UPGRADE FAILED: current release manifest contains removed kubernetes api(s) for this kubernetes version'

- cause: one of the chart's objects already exists but doesn't belong to the release
  code: OWNERSHIP
  origin: pasted
  patterns:
    - invalid ownership metadata
  run: mqctl plan {name}
  risk: none; but deleting a Secret also deletes the Erlang cookie in it
  source: helm/charts issue 8510
  example: 'Service "q" exists and cannot be imported into the current release: invalid ownership metadata'

- cause: the change affects an immutable StatefulSet field
  code: IMMUTABLE
  origin: pasted
  patterns:
    - updates to statefulset spec for fields other than
  run: mqctl upgrade {name} --recreate-statefulset
  risk: none
  source: helm/charts issues 6885, 7070
  example: 'spec: Forbidden: updates to statefulset spec for fields other than ''replicas'' and ''template'' are forbidden'

- cause: the chart rejects non-Bitnami images
  code: IMG
  origin: pasted
  patterns:
    - Original containers have been substituted
  fix: set `global.security.allowInsecureImages` to true in the chart values
  risk: none
  source: bitnami/charts issue 30850
  example: 'ERROR: Original containers have been substituted for unrecognized ones.'

- cause: a node cannot be drained while another broker is not ready
  code: PDB-DRAIN
  origin: pasted
  patterns:
    - would violate the pod's disruption budget
  run: mqctl doctor {name}
  risk: none; but without the budget, queues may lose their majority
  source: rabbitmq/cluster-operator issues 18, 512
  example: Cannot evict pod as it would violate the pod's disruption budget.

- cause: the StorageClass does not exist
  code: STORAGE-CLASS
  origin: pasted
  patterns:
    - storageclass.storage.k8s.io ".*" not found
  run: kubectl get storageclasses
  risk: none
  source: Kubernetes documentation, Storage Classes
  example: storageclass.storage.k8s.io "fast" not found

- cause: no volume is available for a claim
  code: PVC-PENDING
  origin: pasted
  patterns:
    - unbound immediate PersistentVolumeClaims
    - no persistent volumes available
  run: mqctl doctor {name}
  remark: finds a StorageClass for it
  risk: none
  source: bitnami/charts issues 2306, 4827
  example: no persistent volumes available for this claim and no storage class is set

- cause: a volume claim is waiting for the provisioner {key}
  code: PVC-PENDING
  origin: pasted
  patterns:
    - 'for a volume to be created,? either by (the )?external provisioner \\?["''](?<key>[\w./-]+)'
  fix: if the claim stays pending, check that {key} is installed and running
  risk: none
  source: Kubernetes, the event `ExternalProvisioning`
  example: Waiting for a volume to be created either by the external provisioner 'ebs.csi.aws.com' or manually by the system administrator.

- cause: an admission webhook is not responding
  code: ADMISSION
  origin: admission
  patterns:
    - failed calling webhook "(?<key>[^"]+)"
  run: kubectl get validatingwebhookconfigurations,mutatingwebhookconfigurations
  remark: helps you find the unresponsive Service behind {key}
  risk: none
  source: Kubernetes, `k8s.io/apiserver/pkg/util/webhook`
  example: 'Internal error occurred: failed calling webhook "policy.example.com": connect: connection refused'

- cause: the pod's service account does not exist
  code: ADMISSION
  origin: admission
  patterns:
    - serviceaccount "[^"]+" not found
  fix: reapply the release
  computed: reapply
  risk: none
  source: Kubernetes, `plugin/pkg/admission/serviceaccount`
  example: 'error looking up service account shop/q: serviceaccount "q" not found'

- cause: no node has enough free {resource}
  code: UNSCHEDULABLE
  origin: scheduler
  patterns:
    - Insufficient (?<resource>cpu|memory|ephemeral-storage)
  fix: lower the resource requests, or add a node
  computed: smaller-request
  risk: none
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
  risk: none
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
  risk: none
  source: Kubernetes, `pkg/scheduler/framework/plugins`
  example: '0/3 nodes are available: 3 node(s) were unschedulable.'

- cause: a node has the {taint} condition
  code: UNSCHEDULABLE
  origin: scheduler
  patterns:
    - taint\S* \{node\.kubernetes\.io/(?<taint>not-ready|unreachable|(disk|memory|pid)-pressure|network-unavailable)
  run: kubectl describe nodes
  remark: shows which node has the {taint} condition
  risk: none
  source: Kubernetes, `pkg/scheduler/framework/plugins`, until kubernetes/kubernetes pull request 134740
  example: '0/3 nodes are available: 3 node(s) had untolerated taint {node.kubernetes.io/disk-pressure: }.'

- cause: each broker requires its own node
  code: UNSCHEDULABLE
  origin: scheduler
  patterns:
    - anti-affinity
  fix: add a node, or let brokers share one
  computed: any-node
  risk: brokers on the same node fail together
  source: Kubernetes, `pkg/scheduler/framework/plugins`
  example: '0/3 nodes are available: 3 node(s) didn''t match pod anti-affinity rules.'

- cause: a zone has no node for the pod
  code: UNSCHEDULABLE
  origin: scheduler
  patterns:
    - topology spread constraints
  fix: add a node to the missing zone, or stop spreading the brokers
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
  risk: none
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
  risk: none
  source: Kubernetes, `pkg/scheduler/framework/plugins`
  example: '0/3 nodes are available: 3 node(s) exceed max volume count.'

- cause: the pod does not tolerate the taint {taint}
  code: UNSCHEDULABLE
  origin: scheduler
  patterns:
    - taint\S* \{(?<taint>[^:}= ]+)
  fix: add a toleration
  computed: toleration
  risk: none
  source: Kubernetes, `pkg/scheduler/framework/plugins`, until kubernetes/kubernetes pull request 134740
  example: '0/3 nodes are available: 3 node(s) had untolerated taint {dedicated: database}.'

- cause: the pod's volume claim is missing or is being deleted
  code: UNSCHEDULABLE
  origin: scheduler
  patterns:
    - '(?i:persistentvolumeclaim)'
  run: kubectl get persistentvolumeclaims
  risk: none
  source: Kubernetes, `pkg/scheduler/framework/plugins`
  example: '0/3 nodes are available: persistentvolumeclaim "data-q-0" not found.'

- cause: the pod cannot be scheduled on any node
  code: UNSCHEDULABLE
  origin: scheduler
  patterns:
    - 'nodes are available: '
  run: kubectl describe pod {pod}
  risk: none
  source: Kubernetes, `pkg/scheduler/framework/types.go`
  example: '0/3 nodes are available: 3 node(s) had untolerated taint(s).'

- cause: the storage backend has no room for the volume
  code: PVC-PENDING
  origin: claim
  patterns:
    - '(?i:resourceexhausted|not enough|insufficient|no space|quota|capacity)'
  fix: free up space in the storage backend, or delete the pending claim and use a smaller `storage.size`
  computed: edit
  risk: none
  source: kubernetes-csi/external-provisioner pull request 675; kadalu/kadalu issue 1066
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
  risk: none
  source: containerd, `remotes/docker`; Kubernetes documentation, Images
  example: 'Failed to pull image "rabbitmq:4": 429 Too Many Requests'

- cause: the image is not available for the node's architecture
  code: IMG
  origin: registry
  patterns:
    - no match for platform
    - no matching manifest
  fix: use an `image` built for the nodes' architecture
  computed: edit
  risk: none
  source: containerd, `core/images`
  example: 'Failed to pull image "rabbitmq:4": no match for platform in manifest: not found'

- cause: the node does not trust the registry's certificate
  code: IMG
  origin: registry
  patterns:
    - x509
    - certificate
  fix: add the registry's CA certificate to the container runtime on each node
  risk: none
  source: Go, `crypto/x509`, in the container runtime
  example: 'Failed to pull image "rabbitmq:4": x509: certificate signed by unknown authority'

- cause: the node cannot reach the registry
  code: IMG
  origin: registry
  patterns:
    - no such host|i/o timeout|deadline exceeded|TLS handshake timeout
    - connection refused|no route to host|connection reset
  fix: pull the image from a registry that the nodes can reach
  computed: other-registry
  risk: none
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
  risk: none
  source: kubelet, `pkg/kubelet/images`
  example: 'Error: ErrImageNeverPull'

- cause: the node's disk has no room for the image
  code: IMG
  origin: registry
  patterns:
    - no space left on device
  fix: delete unused images on the node, or expand its disk
  risk: none
  source: Linux, `ENOSPC`, in the container runtime
  example: 'Failed to pull image "rabbitmq:4": write /var/lib/containerd/data: no space left on device'

- cause: the registry requires a login
  code: IMG
  origin: registry
  patterns:
    - '(?i:unauthorized|authentication required|no basic auth credentials|403 forbidden)'
    - '(?i:access (to the resource is )?denied|authorization failed)'
  fix: add a pull Secret
  computed: pull-secret
  risk: none
  source: containerd, `remotes/docker`; Kubernetes documentation, Images
  example: 'Failed to pull image "rabbitmq:4": unexpected status from HEAD request to https://hub.example.com/v2/rabbitmq/manifests/4: 401 Unauthorized'

- cause: the image cannot be pulled
  code: IMG
  origin: pasted
  patterns:
    - ImagePullBackOff|ErrImagePull|Failed to pull image
    - Back-off pulling image
  fix: correct the image name and tag
  computed: edit
  risk: none
  source: kubelet, `pkg/kubelet/images`
  example: 'Failed to pull image "rabbitmq:4": not found'

- cause: the probe is timing out, which is common on a slow or busy node
  code: NOT-READY
  origin: probe
  patterns:
    - 'probe (failed|errored).*([Tt]imed out|i/o timeout|[Dd]eadline ?[Ee]xceeded|Client\.Timeout)'
  fix: raise the probe's `timeoutSeconds`, or use a TCP probe on the AMQP port
  computed: longer-timeout
  risk: none
  source: RabbitMQ documentation, Monitoring, "Health Checks as Readiness Probes"
  example: 'Readiness probe failed: command timed out: "rabbitmq-diagnostics -q check_running" timed out after 1s'

- cause: the broker rejects the probe's password
  code: NOT-READY
  origin: probe
  name: probe-refused
  patterns:
    - 'probe failed.*(error: 401|statuscode: 401|401 Unauthorized|not_authori[sz]ed)'
  fix: use a TCP probe on the AMQP port
  computed: simpler-probe
  risk: none
  source: seen with bitnami/rabbitmq 16.0.16
  example: 'Liveness probe failed: curl: (22) The requested URL returned error: 401'

- cause: the probe uses a command or endpoint that this image doesn't have
  code: NOT-READY
  origin: probe
  patterns:
    - 'probe (failed|errored).*(: (command )?not found|Command ''[^'']+'' not found|executable file not found|(error|statuscode): 404)'
  fix: use a TCP probe on the AMQP port
  computed: simpler-probe
  risk: none
  source: RabbitMQ documentation, Monitoring, "Health Checks as Readiness Probes"
  example: 'Readiness probe failed: sh: 1: curl: not found'

- cause: Kubernetes cannot verify that it runs as a non-root user
  code: NOT-READY
  origin: pod
  patterns:
    - image will run as root|image has non-numeric user
  fix: set a numeric `runAsUser`
  computed: numeric-user
  risk: none
  source: kubelet, `pkg/kubelet/kuberuntime`
  example: container has runAsNonRoot and image will run as root

- cause: a required Secret does not exist
  code: NOT-READY
  origin: pod
  patterns:
    - secret "(?<secret>[^"]+)" not found
    - references non-existent secret key
  fix: restore the Secret
  computed: restore-secret
  risk: none
  source: kubelet, `pkg/kubelet/kubelet_pods.go` and `pkg/volume/secret`
  example: 'Error: secret "q-rabbitmq" not found'

- cause: the Secret {secret} has no key `{key}`
  code: NOT-READY
  origin: pod
  patterns:
    - couldn't find key (?<key>\S+) in Secret (?<secret>\S+)
  fix: reapply the release
  computed: reapply
  risk: none
  source: kubelet, `pkg/kubelet/kubelet_pods.go`
  example: 'Error: couldn''t find key password in Secret shop/q'

- cause: the ConfigMap `{key}` does not exist
  code: NOT-READY
  origin: pod
  patterns:
    - configmap "(?<key>[^"]+)" not found
  fix: reapply the release
  computed: reapply
  risk: none
  source: kubelet, `pkg/kubelet/kubelet_pods.go` and `pkg/volume/configmap`
  example: 'MountVolume.SetUp failed for volume "conf" : configmap "q" not found'

- cause: its volume is still attached to another node
  code: NOT-READY
  origin: pod
  patterns:
    - Multi-Attach error for volume
    - Waiting for detach for volume
  fix: detach it from that node
  computed: detach-volume
  risk: none
  source: Kubernetes, `pkg/controller/volume/attachdetach`; kubernetes/kubernetes pull request 138837
  example: Multi-Attach error for volume "pvc-1" Volume is already exclusively attached to one node

- cause: the file system on its volume is damaged
  code: NOT-READY
  origin: pod
  patterns:
    - '''fsck'' found errors on device'
    - UNEXPECTED INCONSISTENCY
  fix: take a volume snapshot, then run `fsck` on its node
  risk: '`fsck` may remove damaged files'
  source: kubernetes/kubernetes issue 94970; longhorn/longhorn issue 2644
  example: 'MountVolume.MountDevice failed for volume "pvc-1" : ''fsck'' found errors on device /dev/sdb but could not correct them'

- cause: the storage driver {key} is not registered on its node
  code: NOT-READY
  origin: pod
  patterns:
    - driver name (?<key>[\w.-]+) not found in the list of registered CSI drivers
  run: kubectl get pods --all-namespaces --field-selector spec.nodeName={node}
  remark: shows whether the driver is running there
  risk: none
  source: kubernetes-sigs/aws-efs-csi-driver issue 180; ceph/ceph-csi issue 710
  example: 'MountVolume.MountDevice failed for volume "pvc-1" : driver name rbd.csi.ceph.com not found in the list of registered CSI drivers'

- cause: mounting its volumes timed out
  code: NOT-READY
  origin: pod
  patterns:
    - Unable to attach or mount volumes
  run: kubectl get volumeattachments
  remark: shows which node the volume is attached to
  risk: none
  source: kubelet, `pkg/kubelet/kubelet.go` and `pkg/kubelet/volumemanager`
  example: 'Unable to attach or mount volumes: unmounted volumes=[data], unattached volumes=[data], failed to process volumes=[]: timed out waiting for the condition'

- cause: networking is broken on its node
  code: NOT-READY
  origin: pod
  patterns:
    - Failed to create pod sandbox
  run: kubectl get pods --all-namespaces --field-selector spec.nodeName={node}
  remark: shows whether the network plugin is running
  risk: none
  source: kubelet, `pkg/kubelet/kuberuntime`; containerd, `internal/cri/server`
  example: 'Failed to create pod sandbox: rpc error: code = Unknown desc = failed to setup network for sandbox'

- cause: its image does not contain the program that the chart runs
  code: NOT-READY
  origin: pod
  patterns:
    - OCI runtime create failed.* exec
    - 'executable file (`[^`]+` )?not found'
  fix: use an `image` built for this chart
  computed: edit
  risk: none
  source: containerd, `cmd/containerd-shim-runc-v2`; opencontainers/runc issue 4713; containers/crun issue 1664
  example: 'exec: "bash": executable file not found in $PATH'

- cause: its volume cannot be mounted
  code: NOT-READY
  origin: pod
  patterns:
    - '(AttachVolume|MountVolume|MountDevice|WaitForAttach)\S* failed for volume'
  fix: check the volume's storage backend
  computed: describe-volume
  risk: none
  source: Kubernetes, `pkg/volume/util/operationexecutor`
  example: 'AttachVolume.Attach failed for volume "pvc-1" : rpc error: code = Internal'

- cause: its node ran low on {resource} and evicted it
  code: NOT-READY
  origin: pod
  patterns:
    - 'The node was low on resource: (?<resource>[\w-]+)'
  fix: free up {resource} on the node
  run: kubectl delete pod {pod}
  risk: none
  source: kubernetes/kubernetes issue 91600
  example: 'The node was low on resource: ephemeral-storage. Threshold quantity: 1Gi, available: 777784Ki.'

- cause: its node didn't have enough {resource} and rejected it
  code: NOT-READY
  origin: pod
  patterns:
    - 'Node didn''t have enough resource: (?<resource>[\w-]+)'
  run: kubectl delete pod {pod}
  remark: reschedules the pod
  risk: none
  source: kubernetes/kubernetes issue 70618
  example: 'Node didn''t have enough resource: ephemeral-storage, requested: 10485760, used: 0, capacity: 0'

- cause: its node has no inotify instances left
  code: NOT-READY
  origin: pod
  patterns:
    - failed to create fsnotify watcher
  fix: raise `fs.inotify.max_user_instances` on the node
  risk: none
  source: k0sproject/k0s issue 8113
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

- cause: has a damaged file system or disk
  code: NODE-WARNING
  origin: node
  patterns:
    - 'Remounting filesystem read-only'
    - 'EXT4-fs error'
    - 'Buffer I/O error'
  fix: repair or replace its disk
  run: kubectl describe node {node}
  risk: files on its local volumes may be damaged
  source: kubernetes/node-problem-detector, `config`
  example: 'EXT4-fs (sda1): Remounting filesystem read-only'

- cause: a broker was killed because it used too much memory
  code: MEM
  origin: pasted
  patterns:
    - OOMKilled
  fix: raise the memory limit
  run: mqctl doctor {name}
  risk: unconfirmed messages are lost each time
  source: Kubernetes documentation, Resource Management
  example: 'Reason: OOMKilled'

- cause: the {probe} probe is restarting the broker
  code: PROBE-KILL
  origin: pasted
  name: killed-by-probe
  patterns:
    - Container (?<container>\S+) failed (?<probe>liveness|startup) probe
  fix: give the probe enough time for the broker to boot
  run: mqctl doctor {name}
  risk: none
  source: kubelet, `pkg/kubelet/kuberuntime`
  example: Container rabbitmq failed liveness probe, will be restarted
