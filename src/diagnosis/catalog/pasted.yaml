# What people paste into `mqctl explain` when they haven't found the cause yet: the last lines of a
# failed boot, a pod status, or an error from a client library. There is one entry for each
# kind of failure, with the wording of several programs.
#
# All of them are symptoms, so `explain` reports only the first one that matches. An error often
# wraps a more specific one, which is why the vaguest entries come last in each section.
# tests/scenarios/pasted-lines.txt has lines from public reports.

# The last lines of a failed boot

- cause: a broker cannot start because its configuration is invalid
  code: NOT-READY
  name: invalid-configuration
  symptom: true
  patterns:
    - failed_to_prepare_configuration
    - Error preparing configuration in phase
    - failed_to_(parse|read)_(advanced_)?configuration_file
  fix: look for the rejected setting just above `BOOT FAILED` in the log
  run: mqctl doctor {name}
  further_reading: bitnami/containers issue 50258
  example: 'Error during startup: {error,failed_to_prepare_configuration}'

- cause: the Raft log of a quorum queue or the metadata store is damaged
  code: DAMAGED-DATA
  symptom: true
  patterns:
    - wal_checksum_validation_failure|unknown_wal_file_format
    - ra_log_segment_(crc_check_failure|unexpected_eof)|missing_segment_header|invalid_segment_format
    - \{ok,<<>>\}\},\s*\[\{ra_log_wal,
  run: mqctl doctor {name}
  remark: identifies the file
  risk: none; but deleting the file or the volume loses messages
  further_reading: rabbitmq-server issue 2816; rabbitmq/ra issues 170, 175
  example: '{failed_to_start_child,ra_log_wal,wal_checksum_validation_failure}'

- cause: a process has too many open files
  possible_causes:
    - the open file limit is too low for the load
    - an application is leaking connections
  code: BROKER-WARNING
  symptom: true
  patterns:
    - (?i:\bemfile\b|too many open files)
    - Please increase max open file handles limit
  run: mqctl doctor {name}
  further_reading: rabbitmq-server issue 1670; docker-library/rabbitmq issue 752
  example: '{error,emfile}'

- cause: the Erlang VM has reached one of its limits
  possible_causes:
    - an application is leaking connections, channels or queues
    - the process, port or atom limit is too low for the load
  code: BROKER-WARNING
  symptom: true
  patterns:
    - \bsystem_limit\b|Too many processes|no more index entries in atom_tab
  run: mqctl doctor {name}
  further_reading: RabbitMQ documentation, Runtime Tuning
  example: '{error,system_limit}'

- cause: the Erlang VM cannot create a thread
  possible_causes:
    - the pod or its node has reached its process limit
    - an old container runtime blocks a system call that the image needs
  code: NOT-READY
  symptom: true
  patterns:
    - Failed to create [a-z ]*thread
  run: mqctl doctor {name}
  further_reading: docker-library/rabbitmq issues 595, 650
  example: Failed to create poll thread

- cause: reading or writing a file failed with an I/O error
  possible_causes:
    - the node lost its connection to the storage backend
    - the disk or its file system is damaged
  code: NODE-WARNING
  symptom: true
  patterns:
    - \{error,\s*(eio|estale)\}|Input/output error|Stale file handle
  run: mqctl doctor {name}
  further_reading: Erlang/OTP, `file`
  example: '{error,eio}'

- cause: a process was denied access to a file or port
  possible_causes:
    - the container runs as a different user than its image expects
    - a mounted file has the wrong owner or mode
    - a security policy or a missing capability forbids it
  code: NOT-READY
  symptom: true
  patterns:
    - \beacces\b
    - '/.*: ([Pp]ermission denied|Operation not permitted)'
  run: mqctl doctor {name}
  further_reading: Erlang/OTP, `file`
  example: 'sh: /etc/rabbitmq/enabled_plugins: Permission denied'

- cause: a broker cannot create a file or directory
  possible_causes:
    - its user has no permission to write there
    - the volume is full or read-only
  code: NOT-READY
  symptom: true
  patterns:
    - cannot_create_\w+_dir|could_not_write_file|Failed to write PID file
    - Ra could not create its data directory
  run: mqctl doctor {name}
  source: rabbitmq-server, `rabbit_db`, `rabbit_prelaunch`; rabbitmq/ra, `ra_system_sup`
  example: Ra could not create its data directory. See the log for details.

- cause: a broker cannot load a Raft log
  possible_causes:
    - a crash or a full disk left a damaged file
    - the volume is full or isn't writable
    - if it began with an upgrade, a bug in the new version
  code: DAMAGED-DATA
  symptom: true
  patterns:
    - failed_to_start_child,\s*ra_log_|\{ra_log_wal,\s*recover|pre_init failed in system
  run: mqctl doctor {name}
  risk: none; but deleting the file or the volume loses messages
  further_reading: rabbitmq-server issues 11789, 14392; rabbitmq/ra issue 170
  example: '{failed_to_start_child,ra_log_wal,function_clause}'

- cause: one side uses long node names and the other uses short ones
  code: DNS
  symptom: true
  patterns:
    - System (NOT )?running to use fully qualified hostnames
  fix: give the brokers and CLI tools the same `RABBITMQ_USE_LONGNAME`
  run: mqctl doctor {name}
  source: Erlang/OTP, `inet_tcp_dist`
  example: '** System NOT running to use fully qualified hostnames **'

- cause: a broker cannot start because Erlang failed to set up its node name or distribution port
  code: NOT-READY
  symptom: true
  patterns:
    - \bnodistribution\b
    - Can't set (long|short) node name
  fix: check that the pod can resolve its own hostname and reach epmd on port 4369
  run: mqctl doctor {name}
  further_reading: docker-library/rabbitmq issue 628; rabbitmq-server issue 5475
  example: '{failed_to_start_child,net_kernel,{''EXIT'',nodistribution}}'

- cause: a broker crashed or failed to boot; the reason is usually earlier in its log
  code: NOT-READY
  symptom: true
  name: failed-boot
  patterns:
    - BOOT FAILED
    - (Error|Exception) during startup
    - Kernel pid terminated|application_start_failure
    - Runtime terminating during boot|init terminating in do_boot
    - Application rabbit\w* exited with reason:\s*\{
    - \{rabbit,start,\[normal,
    - Crash dump is being written
  run: mqctl doctor {name}
  remark: searches the whole log
  risk: none; don't delete the volume to make the broker start
  source: rabbitmq-server, `rabbit_prelaunch_errors`
  further_reading: bitnami/charts issue 5564
  example: 'Crash dump is being written to: erl_crash.dump...done'

- cause: a new broker could not join its peers
  possible_causes:
    - they hadn't started yet
    - DNS or a NetworkPolicy keeps it from reaching them
    - their Erlang cookies differ
  code: SPLIT
  symptom: true
  patterns:
    - '[Cc]ould not auto-cluster with|could not discover and join another node'
  run: mqctl doctor {name}
  source: rabbitmq-server, `rabbit_peer_discovery`
  example: 'Could not auto-cluster with node rabbit@mq-0: {badrpc,nodedown}'

- cause: a broker is waiting for a metadata store leader
  possible_causes:
    - fewer than a majority of the brokers are running
    - the brokers cannot reach each other
  code: KHEPRI-LEADER
  symptom: true
  patterns:
    - Waiting for Khepri leader for [0-9]+ ms, [0-8] retries left
  run: mqctl doctor {name}
  source: RabbitMQ 3.13, `rabbit_khepri`
  example: Waiting for Khepri leader for 30000 ms, 8 retries left

# Pod statuses, probes and RabbitMQ's command line tools

- cause: a container was killed (exit code 137)
  possible_causes:
    - it ran out of memory
    - it didn't stop in time after a failed probe or a deletion
  code: NOT-READY
  symptom: true
  patterns:
    - '(?i:exit(ed)?( with)?[ _]?(code|status)?)\W{1,12}137\b'
  run: mqctl doctor {name}
  remark: shows which of the two it was
  risk: unconfirmed messages are lost each time
  further_reading: Kubernetes documentation, Assign Memory Resources to Containers and Pods
  example: 'Exit Code:    137'

- cause: an init container is failing or stuck, so the broker hasn't started
  code: NOT-READY
  symptom: true
  patterns:
    - \bInit:(Error|CrashLoopBackOff|ExitCode|Signal|[0-9]+/[0-9]+)
    - containers with incomplete status
  run: mqctl doctor {name}
  source: Kubernetes documentation, Debug Init Containers
  example: mq-0   0/1   Init:Error   3   2m

- cause: Kubernetes cannot create a container, usually because a Secret, ConfigMap or key is missing
  code: MISSING-OBJECT
  symptom: true
  patterns:
    - CreateContainerConfigError
  run: mqctl doctor {name}
  source: kubelet, `pkg/kubelet/kuberuntime`
  example: mq-0   0/1   CreateContainerConfigError   0   2m

- cause: a pod was evicted, usually because its node ran low on memory or disk space
  code: NODE-WARNING
  symptom: true
  patterns:
    - \bEvicted\b
    - ephemeral local storage usage exceeds
  run: mqctl doctor {name}
  risk: if the broker had no persistent volume, its data is lost
  further_reading: Kubernetes documentation, Node-pressure Eviction
  example: mq-0   0/1   Evicted   0   3d

- cause: a container keeps failing, and Kubernetes waits longer before each restart
  code: NOT-READY
  symptom: true
  patterns:
    - (?i:CrashLoopBackOff)
    - Back-off restarting failed container
    - (Run|Create)ContainerError|\bStartError\b|PostStartHook(Error)?\b
    - \b[0-9]+/[0-9]+\s+Error\b
  run: mqctl doctor {name}
  remark: reads the log of the last crash
  risk: none; don't delete the volume to make the broker start
  further_reading: helm/charts issue 7226; Kubernetes documentation, Pod Lifecycle
  example: CrashLoopBackOff

- cause: the Erlang VM is up, but RabbitMQ is still booting or has been stopped
  code: NOT-READY
  symptom: true
  patterns:
    - requires the 'rabbit' app to be running
    - is not running or has not fully booted yet
    - rabbit_is_not_running
  run: mqctl doctor {name}
  remark: shows what the broker is waiting for
  risk: none; but resetting the broker or forcing a boot loses data
  source: rabbitmq-server, `rabbitmq_cli`
  further_reading: bitnami/charts issue 5564
  example: 'Error: this command requires the ''rabbit'' app to be running on the target node.'

- cause: a RabbitMQ command cannot reach the broker
  possible_causes:
    - the broker is down or still starting
    - the command uses a different node name or Erlang cookie
    - the broker's hostname doesn't resolve
  code: NOT-READY
  symptom: true
  patterns:
    - unable to perform an operation on node
    - unable to connect to (node|epmd)
    - epmd reports:? node '[^']*' not running
    - badrpc,\s*:?nodedown
    - Failed to connect and authenticate to \S+@
  run: mqctl doctor {name}
  further_reading: bitnami/bitnami-docker-rabbitmq issues 98, 158
  example: 'Error: unable to perform an operation on node ''rabbit@mq-0''. Please see diagnostics information and suggestions below.'

- cause: a probe is failing
  possible_causes:
    - the broker is still booting, overloaded or unhealthy
    - the probe's command, port or path is wrong
  code: NOT-READY
  symptom: true
  patterns:
    - (?i:(readiness|liveness|startup) ?probe (failed|errored))
  run: mqctl doctor {name}
  remark: looks for the reason
  risk: none; but a liveness or startup probe that keeps failing restarts the broker
  further_reading: bitnami/charts issues 4404, 17359
  example: 'Readiness probe failed: dial tcp 10.0.0.7:5672: connect: connection refused'

- cause: a pod is pending
  possible_causes:
    - no node has room for it
    - taints, node selectors or affinity rules exclude every node
    - its claim has no volume
  code: UNSCHEDULABLE
  symptom: true
  patterns:
    - (^|\b[0-9]+/[0-9]+\s+|Status:\s+)Pending(\s*$|\s+[0-9])
    - FailedScheduling
    - 'nodes are available: '
  run: mqctl doctor {name}
  further_reading: Kubernetes documentation, Debug Pods
  example: mq-0   0/1   Pending   0   9m

- cause: a volume claim is pending
  code: PVC-PENDING
  symptom: true
  patterns:
    - ^[a-z][a-z0-9./-]*\s\s+Pending\b
    - waiting for first consumer to be created
    - ProvisioningFailed
  run: mqctl doctor {name}
  further_reading: Kubernetes documentation, Persistent Volumes
  example: data-mq-0   Pending                       standard   9m

- cause: a pod is still terminating
  possible_causes:
    - its preStop hook is waiting
    - a finalizer is holding it
    - its node is unreachable
  code: TERMINATING
  symptom: true
  patterns:
    - (\b[0-9]+/[0-9]+|Status:)\s+Terminating\b
    - FailedPreStopHook|FailedKillPod
  run: mqctl doctor {name}
  risk: none; but a force-deleted pod may keep writing to its volume
  further_reading: Kubernetes documentation, Pod Lifecycle
  example: mq-0   1/1   Terminating   0   3d

- cause: a pod is not ready
  code: NOT-READY
  symptom: true
  patterns:
    - \b0/[0-9]+\s+(Running|Unknown)\b
    - ContainerCreating|PodInitializing|ContainerStatusUnknown
    - ContainersNotReady|containers with unready status
  run: mqctl doctor {name}
  remark: shows what it is waiting for
  further_reading: Kubernetes documentation, Debug Pods
  example: mq-0   0/1   Running   0   9m

- cause: Helm timed out waiting for the release
  possible_causes:
    - a pod or hook cannot start
    - the rollout takes longer than `--timeout`
  code: NOT-READY
  symptom: true
  patterns:
    - '(UPGRADE|INSTALLATION) FAILED: .*(timed out waiting for the condition|context deadline exceeded)'
  run: mqctl doctor {name}
  further_reading: Helm documentation, Using Helm
  example: 'Error: UPGRADE FAILED: timed out waiting for the condition'

# Otherwise, the network errors below would blame a broker for this.

- cause: a program cannot reach the Kubernetes API server
  code: UNREACHABLE
  symptom: true
  patterns:
    - couldn't get current server API group list
    - dial tcp \S+:6443\b
  fix: check your network connection and kubeconfig
  run: mqctl doctor {name}
  further_reading: Kubernetes documentation, Troubleshooting kubectl
  example: 'Get "https://10.0.0.1:6443/version": dial tcp 10.0.0.1:6443: connect: connection refused'

# Messages from a running broker

- cause: a broker is responding too slowly
  possible_causes:
    - it isn't getting enough CPU
    - its disk or its link to another broker is saturated
  code: BROKER-WARNING
  symptom: true
  patterns:
    - \{timeout,\s*\{gen_server,call,
    - Mnesia is overloaded|busy_dist_port
  run: mqctl doctor {name}
  further_reading: bitnami/charts issue 11181
  example: '{timeout,{gen_server,call,[aten_sink,get_failure_probabilities]}}'

- cause: a broker lost contact with another broker
  possible_causes:
    - the other broker or its node went down
    - the network between them failed
    - one of them was frozen or starved of CPU
  code: PARTITION
  symptom: true
  patterns:
    - net_tick_timeout|\*\* Node \S+ not responding
    - Cluster minority(/secondary)? status detected
  run: mqctl doctor {name}
  source: RabbitMQ documentation, Net Tick Time
  example: 'node ''rabbit@mq-1'' down: net_tick_timeout'

- cause: a broker entered maintenance mode, in which it refuses clients
  possible_causes:
    - its preStop hook drained it, which is normal before a restart
    - someone drained it and didn't revive it
  code: MAINTENANCE
  symptom: true
  effect: harmless
  patterns:
    - being put into maintenance|\b(Marking the|Marked this) node as undergoing maintenance
    - 'Is under maintenance\?: true|status: marked for maintenance|Will put node \S+ into maintenance'
  run: mqctl doctor {name}
  remark: shows whether it still is
  source: rabbitmq-server, `rabbit_maintenance`
  example: This node is being put into maintenance (drain) mode

- cause: a shovel or federation link cannot connect
  possible_causes:
    - the other broker is down or unreachable
    - the URI has the wrong host, login or virtual host
  code: LINK-DOWN
  symptom: true
  patterns:
    - Shovel '.*' failed to connect|Federation (exchange|queue) .* did not connect
  run: mqctl doctor {name}
  source: rabbitmq-server, `rabbit_shovel_util`
  example: 'Shovel ''orders'' failed to connect (URI: amqp://upstream): connection to host was refused'

- cause: a policy uses classic queue mirroring, which this broker no longer allows
  code: DEPRECATED
  symptom: true
  patterns:
    - ha-(mode|params|sync-mode).* not recognised policy settings
  fix: remove the `ha-` keys, and use quorum queues for replication
  source: rabbitmq-server, `rabbit_policy`
  example: '[{<<"ha-mode">>,<<"all">>}] are not recognised policy settings'

- cause: a broker rejected imported definitions
  code: CLIENT-REFUSED
  symptom: true
  patterns:
    - (?i:error|fail).*(importing|parsing) definitions
  fix: correct the definitions file
  source: rabbitmq-server, `rabbit_mgmt_wm_definitions`
  example: 'Encountered an error when importing definitions: badarg'

- cause: something connected to a broker but didn't finish the handshake
  possible_causes:
    - it's a health check or port scan, which is harmless
    - the client is blocked or its network is slow
  code: NO-CONNECTION
  symptom: true
  effect: harmless
  patterns:
    - \{handshake_timeout,
  run: mqctl doctor {name}
  source: rabbitmq-server, `rabbit_reader`
  example: '{handshake_timeout,frame_header}'

- cause: the HTTP API refused a login
  possible_causes:
    - the username or password is wrong
    - the user has no management tag
    - the user can only log in from localhost
  code: LOGIN-REFUSED
  symptom: true
  patterns:
    - error\W+not_authori[sz]ed
  run: mqctl doctor {name}
  source: rabbitmq-server, `rabbit_web_dispatch_access_control`
  example: '{"error":"not_authorised","reason":"Login failed"}'

# Client libraries: the broker responded

- cause: a client is using the feature `{feature}`, which this RabbitMQ version denies
  code: DEPRECATED
  symptom: true
  patterns:
    - '(INTERNAL_ERROR - |internal_error: ")Feature `(?<feature>\w+)` is deprecated'
  run: mqctl doctor {name}
  further_reading: RabbitMQ documentation, Deprecated Features
  example: INTERNAL_ERROR - Feature `transient_nonexcl_queues` is deprecated.

- cause: a memory or disk alarm is blocking publishers
  code: MEM
  symptom: true
  patterns:
    - ConnectionBlocked(Timeout|Exception)
    - (?i:blocked connection timeout|connection (is |was |has been )?blocked)
    - Publishers will be blocked until this alarm clears
    - resource alarm\(s\) in effect
  run: mqctl doctor {name}
  remark: shows which alarm it is
  risk: none; but a publisher that gives up must resend its message
  further_reading: RabbitMQ documentation, Blocked Connection Notifications
  example: 'pika.exceptions.ConnectionBlockedTimeout: Blocked connection timeout expired.'

- cause: the broker closed the connection on purpose, usually because it was shutting down
  code: DISCONNECTED
  symptom: true
  effect: harmless
  patterns:
    - CONNECTION[_-]FORCED|connection_forced
    - broker forced connection closure
    - Node was put into maintenance mode
  fix: make sure that the client reconnects, since this happens at every restart; if you didn't expect one
  run: mqctl doctor {name}
  risk: unacknowledged messages are redelivered, and unconfirmed ones may be lost
  further_reading: onebeyond/rascal issue 156; jxsl13/amqpx issue 55
  example: CONNECTION_FORCED - broker forced connection closure with reason 'shutdown'

- cause: AMQP frames arrived out of order, usually because several threads share a channel
  code: CLIENT-REFUSED
  symptom: true
  patterns:
    - (UNEXPECTED_FRAME|FRAME_ERROR) -
    - expected content (header|body).* got non content
    - Received frame (type )?[0-9]+ while expecting type
  fix: give each thread its own channel, or its own connection if the library isn't thread-safe
  run: mqctl doctor {name}
  risk: unconfirmed messages may be lost
  further_reading: streadway/amqp issue 283
  example: 'Exception (505) Reason: "UNEXPECTED_FRAME - expected content body, got non content body frame instead"'

- cause: a client has run out of channels, usually because it never closes them
  code: LEAK
  symptom: true
  patterns:
    - channelMax limit is reached|No channels left to allocate|channel id space exhausted
    - NoFreeChannels|No free channel ids|ChannelAllocationException
  fix: reuse channels, or close each one after use
  run: mqctl doctor {name}
  further_reading: RabbitMQ documentation, Channels
  example: 'org.springframework.amqp.AmqpResourceNotAvailableException: The channelMax limit is reached. Try later.'

- cause: the broker returned a message because no binding matches its routing key
  code: UNROUTABLE
  symptom: true
  patterns:
    - \bNO_ROUTE\b|UnroutableError
  fix: correct the routing key, or bind a queue to the exchange
  run: mqctl doctor {name}
  risk: the message is lost unless the publisher resends it
  further_reading: RabbitMQ documentation, Publishers
  example: 'pika.exceptions.UnroutableError: 1 unroutable message(s) returned'

- cause: the broker rejected a published message, usually because a queue is full or unavailable
  code: DROPPED
  symptom: true
  patterns:
    - NackError|MessageNacked|(?i:message (was )?nacked|nacks received)
  run: mqctl doctor {name}
  risk: the message is lost unless the publisher resends it
  further_reading: RabbitMQ documentation, Consumer Acknowledgements and Publisher Confirms
  example: 'pika.exceptions.NackError: 0 message(s) NACKed'

- cause: the broker refused access to a virtual host
  possible_causes:
    - the virtual host doesn't exist
    - the user has no permissions in it
    - it has reached its connection limit
  code: CLIENT-REFUSED
  symptom: true
  patterns:
    - no access to this vhost
    - ProbableAccessDeniedError|NotAllowedError
    - Expected ConnectionOpenOk; got <ConnectionClose
  fix: check the virtual host in the client's URL, where `/` is written as `%2F`
  run: mqctl doctor {name}
  remark: reads the reason from the broker's log
  further_reading: rabbitmq/amqp091-go issue 392
  example: 'Exception (403) Reason: "no access to this vhost"'

- cause: the broker refused a client's request
  code: CLIENT-REFUSED
  symptom: true
  patterns:
    - PRECONDITION[_-]FAILED|ACCESS[_-]REFUSED|RESOURCE[_-]LOCKED
    - \b(NOT_ALLOWED|NOT_FOUND|NOT_IMPLEMENTED|COMMAND_INVALID|CHANNEL_ERROR|RESOURCE_ERROR) -
    - ChannelClosedByBroker|Channel closed by server
    - QueuesNotAvailableException|Failed to declare queue
  run: mqctl doctor {name}
  remark: reads the reason from the broker's log
  risk: messages published on the closed channel are lost
  source: RabbitMQ documentation, Channels, "Channels and Error Handling"
  example: PRECONDITION_FAILED - exchange 'orders' in vhost '/' in use

# Client libraries: no connection

- cause: a client cannot parse its URL, usually because of a special character in the password
  code: NO-CONNECTION
  symptom: true
  patterns:
    - Port could not be cast to integer
    - parse \\?"?amqps?://
    - AMQP scheme must be either|Expected amqp. or amqps. as the protocol|Wrong scheme in AMQP URI
  fix: start the URL with `amqp://` or `amqps://`, and percent-encode the username and password
  run: mqctl doctor {name}
  further_reading: RabbitMQ documentation, URI Specification
  example: AMQP scheme must be either 'amqp://' or 'amqps://'

- cause: a client cannot resolve the broker's hostname
  code: NO-CONNECTION
  symptom: true
  patterns:
    - gaierror|UnknownHostException|ENOTFOUND|EAI_AGAIN|getaddrinfo( for \S+)? failed
    - (?i:no such host|name or service not known|temporary failure in name resolution)
    - nodename nor servname|No address associated with hostname|Name does not resolve
    - failed to resolve broker hostname|dial tcp:? lookup
  fix: check the hostname (from another namespace, use SERVICE.NAMESPACE.svc)
  run: mqctl doctor {name}
  further_reading: pika/pika issue 1397; rabbitmq/rabbitmq-perf-test issue 346
  example: 'socket.gaierror: [Errno -2] Name or service not known'

- cause: one side of a TLS connection does not accept the other's certificate
  code: CERTIFICATE
  symptom: true
  patterns:
    - 'x509: |PKIX path|No subject alternative|RemoteCertificate(NameMismatch|ChainErrors)'
    - (?i:certificate[ _]verify[ _]failed|cert verification failed|remote certificate is invalid)
    - (?i:self.signed certificate|unable to (get local issuer|verify the first) certificate)
    - (?i:unknown[ _]ca\b|bad[ _]certificate|certificate[ _](unknown|required|has[ _]expired))
    - ERR_TLS_CERT_ALTNAME_INVALID|does not match certificate's altnames
  fix: give the client the CA certificate, and connect to a hostname listed in the broker's certificate
  run: mqctl doctor {name}
  risk: none; don't turn off verification
  further_reading: streadway/amqp issues 384, 533; rabbitmq/cluster-operator issue 796
  example: 'x509: certificate signed by unknown authority'

- cause: the TLS handshake failed
  possible_causes:
    - the port doesn't use TLS
    - the two sides have no TLS version or cipher in common
    - the broker requires a client certificate
  code: NO-CONNECTION
  symptom: true
  patterns:
    - (?i:wrong[ _]version[ _]number|(SSL|TLS) handshake failed|handshake[ _]failure)
    - first record does not look like a TLS handshake|Unsupported or unrecognized SSL message
    - unexpected packet format|Cannot determine the frame size
    - SSLHandshakeException|SSLEOFError|tls_alert|(CLIENT|SERVER) ALERT. Fatal
    - before secure TLS connection was established
  fix: use `amqps://` with port 5671, and `amqp://` with port 5672
  run: mqctl doctor {name}
  further_reading: pika/pika issue 922; RabbitMQ documentation, Troubleshooting TLS
  example: 'Connection to 10.0.0.7:5672 failed: [SSL: WRONG_VERSION_NUMBER] wrong version number (_ssl.c:590)'

- cause: a client connected to a port that speaks a different protocol, such as HTTP or TLS
  code: NO-CONNECTION
  symptom: true
  patterns:
    - Frame size exceeds frame max|Invalid frame type|MalformedFrameException|InvalidFrameError
    - while expecting 0xce|frame could not be parsed|ProtocolVersionMismatch
  fix: use `amqp://` with port 5672, or `amqps://` with port 5671 (15672 is the management UI)
  run: mqctl doctor {name}
  further_reading: amqp-node/amqplib issue 699; mautic/mautic-documentation issue 365
  example: 'Error: Frame size exceeds frame max'

- cause: the connection was closed during login, usually because the username or password is wrong
  code: LOGIN-REFUSED
  symptom: true
  patterns:
    - ProbableAuthenticationError|AuthenticationFailure(Exception|Error)|AmqpAuthenticationException
    - Possibly caused by authentication failure|Couldn't log in
  fix: check both in the application's settings
  run: mqctl doctor {name}
  remark: shows which user was refused
  further_reading: ruby-amqp/amqp issue 226; kobotoolbox/kobo-docker issue 31
  example: 'com.rabbitmq.client.PossibleAuthenticationFailureException: Possibly caused by authentication failure'

- cause: the connection was closed during the AMQP handshake
  possible_causes:
    - the port expects TLS
    - a proxy has no broker behind it
    - the broker rejects the client's frame size
  code: NO-CONNECTION
  symptom: true
  patterns:
    - IncompatibleProtocolError|The protocol returned by the server is not supported
    - Socket closed abruptly during opening handshake
    - connection\.start was never received
    - Cannot connect to amqp.*(Socket closed|Server unexpectedly closed|Connection reset)
    - (?i:connect|dial).*Exception \(501\) Reason:\W+EOF
  fix: check the port and the client's TLS setting, and update the client library if it's old
  run: mqctl doctor {name}
  further_reading: pika/pika issues 830, 1247; MassTransit/MassTransit issue 2072
  example: 'Error: Socket closed abruptly during opening handshake'

- cause: a client is trying to connect to localhost, where nothing is listening
  code: NO-CONNECTION
  symptom: true
  patterns:
    - (?i:refused).*(localhost|127\.0\.0\.1|::1)\W{1,4}(port=)?567[12]\b
    - (localhost|127\.0\.0\.1|::1)\W{1,4}(port=)?567[12]\b.*(?i:refused)
  fix: set the client's host to the broker's Service, or restart your port forward
  run: mqctl doctor {name}
  further_reading: langgenius/dify issue 14810; amqp-node/amqplib issue 382
  example: 'Error: connect ECONNREFUSED 127.0.0.1:5672'

- cause: a client's connection was refused
  possible_causes:
    - no broker is ready
    - the host or port is wrong
  code: NO-CONNECTION
  symptom: true
  patterns:
    - (?i:connection ?refused)|ECONNREFUSED|actively refused|WinError 10061
    - Connect call failed
  fix: check the client's host and port
  run: mqctl doctor {name}
  further_reading: celery/kombu issue 1582; okteto/math issue 2
  example: ConnectionRefusedError(111, 'Connection refused') (host='mq', port=5672)

# Client libraries: the connection was closed

- cause: a client closed its connection because the broker's heartbeats stopped arriving
  code: DISCONNECTED
  symptom: true
  patterns:
    - (?i:heartbeats? ?(missed|missing|timeout)|missed ?(server )?heartbeat)|heartbeat_timeout
    - No activity or too many missed|No frames were received in|not received a heartbeat
    - Exception \(501\) Reason:\W+read tcp .* i/o timeout
  fix: keep long-running work off the connection's thread, and check the network
  run: mqctl doctor {name}
  risk: unacknowledged messages are redelivered, and unconfirmed ones may be lost
  further_reading: celery/py-amqp issue 6; php-amqplib/php-amqplib issue 793
  example: 'amqp.exceptions.ConnectionForced: Too many heartbeats missed'

- cause: a client closed its socket without closing the AMQP connection first
  code: DISCONNECTED
  symptom: true
  effect: harmless
  patterns:
    - client unexpectedly closed TCP connection
  fix: check whether the application is crashing or exiting without closing its connection
  run: mqctl doctor {name}
  risk: unacknowledged messages are redelivered
  source: RabbitMQ documentation, Logging, "Connection Lifecycle Events"
  example: client unexpectedly closed TCP connection

- cause: a connection was dropped
  possible_causes:
    - the broker restarted
    - heartbeats were missed
    - a proxy closed it after an idle timeout
  code: DISCONNECTED
  symptom: true
  effect: harmless
  patterns:
    - (?i:connection ?reset|broken ?pipe)|ECONNRESET|\bEPIPE\b|forcibly closed by the remote host
    - StreamLostError|Transport indicated EOF|Connection to broker lost|EOFException
    - (?i:socket closed|end ?of ?stream)|Unexpected close|unexpectedly closed
    - Exception \(501\)|initiated by Library, code=541|Error (reading|sending) data
    - a (socket|SSL) error occurred
    - \{inet_error,\s*\w+\}|\{writer,\s*send_failed,
  fix: make sure that the client sends heartbeats and reconnects
  run: mqctl doctor {name}
  risk: unacknowledged messages are redelivered, and unconfirmed ones may be lost
  further_reading: php-amqplib/php-amqplib issue 679; mosquito/aiormq issue 96; celery/celery issue 6183
  example: 'StreamLostError: ConnectionResetError(104, ''Connection reset by peer'')'

# Client libraries: generic errors

- cause: a client is getting no response
  possible_causes:
    - a network policy or firewall is dropping its traffic
    - the host or port is wrong
    - the broker is overloaded
  code: NO-CONNECTION
  symptom: true
  patterns:
    - ETIMEDOUT|EHOSTUNREACH|ENETUNREACH|(?i:no ?route ?to ?host|network is unreachable)
    - (?i:connect(ion)? (timed out|timeout))|dial tcp .* i/o timeout|socket\.timeout
    - SocketTimeoutException|(?i:amqp\w*timeout)|ClientTimeout|IO timeout when reading
    - did not properly respond after a period of time|Cannot connect to amqp.*timed out
  fix: check the client's host and port, and any network policies between it and the broker
  run: mqctl doctor {name}
  further_reading: vyuldashev/laravel-queue-rabbitmq issue 405; bitnami/charts issue 84
  example: 'dial tcp 10.0.0.7:5672: i/o timeout'

- cause: a client cannot connect to a broker, and this error doesn't say why
  code: NO-CONNECTION
  symptom: true
  patterns:
    - BrokerUnreachableException|None of the specified endpoints were reachable|Broker unreachable
    - AMQPConnectionError|AMQPConnector|AmqpConnectException|(?i:AmqpIOException)
    - Cannot connect to amqp|kombu\.exceptions\.OperationalError|AMQP server on \S+ is unreachable
    - TCPConnectionFailed|Could not establish TCP connection|stream_socket_client\(\)
    - (?i:(failed|unable|could not|cannot) (to )?connect to (the )?(rabbit|amqp))
  fix: check the client's host and port, and look for an inner error in its log
  run: mqctl doctor {name}
  further_reading: rabbitmq/rabbitmq-dotnet-client issue 416; ruby-amqp/bunny issue 329
  example: 'RabbitMQ.Client.Exceptions.BrokerUnreachableException: None of the specified endpoints were reachable'

- cause: a client is using a channel or connection that was closed by an earlier error
  code: DISCONNECTED
  symptom: true
  patterns:
    - channel/connection is not open|Channel ended, no reply will be forthcoming
    - AlreadyClosed|ShutdownSignalException|The AMQP operation was interrupted
    - (Channel|Connection)(WrongState|InvalidState|Closed)
    - (?i:\b(channel|connection) (is |was )?(already )?closed)|through a closed connection
  fix: find the first error in the client's log, and open a new channel after each error
  run: mqctl doctor {name}
  risk: messages published on a closed channel are lost
  further_reading: rabbitmq/amqp091-go issue 102; amqp-node/amqplib issue 521
  example: 'Exception (504) Reason: "channel/connection is not open"'
