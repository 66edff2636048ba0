# Messages from a broker that fails to start. Causes come before their consequences.

# The broker starts, but a queue or virtual host doesn't. These come first because later patterns
# would also match.

- cause: the broker has no permission to read a file under msg_stores/; nothing is lost if you fix its owner or mode
  code: STOPPED-Q
  origin: state
  patterns:
    - '\{unable_to_scan_file, ?"[\w.]+", ?eacces\}'
    - 'msg_stores/\S*", ?eacces'
  fix: fix the file's owner and mode
  computed: own-files
  source: seen with RabbitMQ 4.3.6
  example: '{badmatch,{error,{unable_to_scan_file,"0.rdq",eacces}}}'

- cause: the file {file} is damaged
  code: QQ-LEADERLESS
  origin: state
  patterns:
    - 'exit: ?\{ra_log_segment_crc_check_failure,[0-9, {}]+(<<)?"/\S*/(?<file>quorum/[\w@./-]+)"'
  run: mqctl recover {name}
  source: seen with RabbitMQ 4.0.5 and 4.3.6
  example: 'Reason for termination = exit:{ra_log_segment_crc_check_failure,2,{1,747953,6222,1043541355},"/data/rabbit@q-0/quorum/rabbit@q-0/2F_Q1/00000001.segment"}'

- cause: its volume holds a database in {directory}, and it would start empty beside it
  possible_causes:
    - another chart wrote the volume
    - the volume belongs to another pod, release or namespace
    - the claim was recreated without its `mqctl/node-names` annotation
  code: OTHER-DATA
  origin: start
  name: other-database
  patterns:
    - 'refusing to start empty, because the volume has another database in (?<directory>/[\w@./-]+)'
  fix: delete the release, which keeps its volumes, and install it with the chart and names that wrote the data
  run: mqctl delete {name}
  source: the built-in chart's start gate
  example: 'start-gate: refusing to start empty, because the volume has another database in /var/lib/rabbitmq/rabbit@q-0'

- cause: Mnesia can't load tables that an interrupted move to Khepri left read-only
  code: KHEPRI-MIGRATION
  origin: start
  name: read-only-tables
  patterns:
    - 'Cannot merge definitions of table rabbit_.*,read_only,'
    - '\{badrecord,unknown\},\s*\[\{mnesia_lib,cs_to_storage_type,'
  run: mqctl doctor {name}
  risk: only a backup or a rebuild brings this broker back
  source: seen with RabbitMQ 4.2.5
  example: '{{badrecord,unknown},[{mnesia_lib,cs_to_storage_type,2,[]}]}'

- cause: a broker has run out of disk space
  possible_causes:
    - its data volume is full or out of inodes
    - an `emptyDir` or the node's disk is full
  code: DISK-ALARM
  origin: rule
  name: volume-full
  patterns:
    - '\benospc\b'
    - '[Nn]o space left on device'
  run: mqctl doctor {name}
  risk: none; never delete files on the volume to free space
  source: seen with RabbitMQ 4.0.5
  example: 'Error during startup: {error,enospc}'

- cause: its write-ahead log has a newer format than its RabbitMQ version can read
  code: VERSION-STEP
  origin: start
  patterns:
    - '\{unknown_wal_file_format, ?<<"RAWA">>, ?([2-9]|[0-9]{2,})\}'
  fix: set `image.tag` to the version that last ran on the volume
  run: mqctl upgrade {name}
  risk: none; keep the volumes
  source: rabbitmq/ra, `ra_log_wal`
  example: 'Error during startup: {error,{{shutdown,{failed_to_start_child,ra_log_wal,{unknown_wal_file_format,<<"RAWA">>,2}}},{child,undefined,quorum_queues}}}'

- cause: its metadata write-ahead log (coordination/*/*.wal) is damaged
  code: DAMAGED-DATA
  origin: start
  patterns:
    - '(wal_checksum_validation_failure|unknown_wal_file_format(, ?<<".{4,8}">>)?)[^"]*\{child,undefined,coordination'
  run: mqctl recover {name}
  computed: recover-damaged
  file: metadata-log
  risk: without this file, the newest queues, users and policies are lost, and possibly all of them
  source: seen with RabbitMQ 3.10.8 and 4.2.5
  example: 'Error during startup: {error,{{shutdown,{failed_to_start_child,ra_log_wal,{unknown_wal_file_format,<<0,0,0,0>>,0}}},{child,undefined,coordination}}}'

- cause: its quorum queue write-ahead log (quorum/*/*.wal) is damaged
  code: DAMAGED-DATA
  origin: start
  patterns:
    - '(wal_checksum_validation_failure|unknown_wal_file_format(, ?<<".{4,8}">>)?)[^"]*\{child,undefined,quorum_queues'
  run: mqctl recover {name}
  computed: recover-damaged
  file: queue-log
  risk: without this file, every quorum queue loses its newest messages, and possibly all of them
  source: seen with RabbitMQ 3.10.8 and 4.2.5
  example: 'Error during startup: {error,{{shutdown,{failed_to_start_child,ra_log_wal,wal_checksum_validation_failure}},{child,undefined,quorum_queues}}}'

- cause: its file {file} is damaged, or was written by a newer RabbitMQ
  code: DAMAGED-DATA
  origin: start
  patterns:
    - 'segment_writer: failed to open segment file /\S*/(?<file>(quorum|coordination)/\S+) error: \{error,invalid_segment_format'
  run: mqctl recover {name}
  computed: recover-damaged
  file: segment
  risk: any messages or metadata in this file are lost
  source: seen with RabbitMQ 4.2.5
  example: 'segment_writer: failed to open segment file /var/lib/rabbitmq/mnesia/rabbit@q-0/quorum/rabbit@q-0/2F_Q1/01.segment error: {error,invalid_segment_format}. Exiting'

- cause: a *.segment file under quorum/ or coordination/ is damaged
  code: DAMAGED-DATA
  origin: start
  patterns:
    - '\{(error,invalid_segment_format|ra_log_segment_crc_check_failure|ra_log_segment_unexpected_eof|corrupt_log)[,}]'
  run: mqctl recover {name}
  computed: recover-damaged
  risk: any messages or metadata in this file are lost
  source: rabbitmq/ra, `ra_log_segment`, `ra_log`
  example: 'Error during startup: {error,{segment_writer_segment_write_failure,[{error,invalid_segment_format}]}}'

- cause: its file {file} is damaged
  code: DAMAGED-DATA
  origin: start
  patterns:
    - '\{(not_a_dets_file|format_8_no_longer_supported|premature_eof), ?"(?<file>/[\w@./-]+/(meta|names|recovery)\.dets)"'
  run: mqctl recover {name}
  computed: recover-damaged
  file: hints
  risk: none; RabbitMQ rebuilds the contents from its other files
  source: seen with RabbitMQ 3.10.8 and 4.2.5
  further_reading: rabbitmq-server pull request 2194
  example: 'Error during startup: {error,{badmatch,{error,{format_8_no_longer_supported,"/var/lib/rabbitmq/mnesia/rabbit@q-0/quorum/rabbit@q-0/meta.dets"}}}}'

- cause: its file {file} is damaged
  code: DAMAGED-DATA
  origin: start
  patterns:
    - '\{(not_a_dets_file|format_8_no_longer_supported|premature_eof), ?"(?<file>/[\w@./-]+)"'
  run: mqctl recover {name}
  computed: recover-damaged
  risk: without this file, queues or all metadata are lost
  source: seen with RabbitMQ 3.10.8
  example: '** FATAL ** mnesia_tm crashed: {error,{format_8_no_longer_supported,"/var/lib/rabbitmq/mnesia/rabbit@q-0/schema.DAT"}}'

- cause: its cluster_nodes.config or nodes_running_at_shutdown file is damaged
  code: DAMAGED-DATA
  origin: start
  patterns:
    - '\{(error,)?corrupt_(cluster_status|or_missing_cluster)_files,'
  run: mqctl recover {name}
  computed: recover-damaged
  file: member-list
  risk: these files only list the cluster members
  source: seen with RabbitMQ 3.10.8
  example: throw:{error,corrupt_cluster_status_files,[]}

- cause: its feature flags file (*-feature_flags) is damaged
  code: DAMAGED-DATA
  origin: start
  patterns:
    - rabbit_feature_flags:try_to_read_enabled_feature_flags_list/0, line
  run: mqctl recover {name}
  computed: recover-damaged
  file: feature-flags
  risk: none; mqctl rewrites the file
  source: seen with RabbitMQ 3.10.8 and 4.2.5
  example: error:{case_clause,{ok,[]}} rabbit_feature_flags:try_to_read_enabled_feature_flags_list/0, line 1217

- cause: a classic queue index file (msg_stores/vhosts/*/queues/*/*.idx) is damaged
  code: DAMAGED-DATA
  origin: start
  patterns:
    - '\{rabbit_queue_index,(parse_segment_entries|add_segment_relseq_entry),'
  run: mqctl recover {name}
  computed: recover-damaged
  file: queue-index
  risk: the messages in this queue are lost
  source: seen with RabbitMQ 3.10.8
  example: '** {function_clause,[{rabbit_queue_index,parse_segment_entries,[<<29,109,164>>,false]}]}'

- cause: its metadata store's config file (coordination/*/*/config) is damaged
  code: DAMAGED-DATA
  origin: start
  patterns:
    - 'exit:\{error,\{[0-9]+,(erl_parse|erl_scan|file_io_server),.* rabbit_khepri:setup/'
  run: mqctl recover {name}
  computed: recover-damaged
  file: metadata-config
  risk: none; mqctl rewrites the file
  source: seen with RabbitMQ 4.0.5
  example: 'Exception during startup: exit:{error,{0,erl_parse,["syntax error before: ",[]]}} rabbit_khepri:setup/1, line 283'

- cause: a classic queue index under msg_stores/vhosts/*/queues/ is damaged
  code: DAMAGED-DATA
  origin: start
  patterns:
    - '\{rabbit_queue_index,(scan_queue_segments|journal_minus_segment1|segment_plus_journal1),'
  run: mqctl recover {name}
  computed: recover-damaged
  risk: removing the queue's directory loses its messages
  further_reading: rabbitmq-server issue 16847, pull request 3253
  example: '{{badmatch,#{}},[{rabbit_queue_index,scan_queue_segments,3,[]}]}'

- cause: two brokers have different Erlang cookies
  code: COOKIE
  origin: rule
  name: cookie-rejected
  patterns:
    - Connection attempt from (disallowed )?node '?(?<node>[^' ]+)'?( rejected\. Invalid challenge reply| \*\*)
  fix: give all brokers the same cookie
  run: mqctl doctor {name}
  remark: prints the exact fix
  transient: true
  source: RabbitMQ documentation, Clustering Guide
  example: '** Connection attempt from node ''rabbit@q-2'' rejected. Invalid challenge reply. **'

- cause: a broker rejected a connection from a CLI tool or peer
  possible_causes:
    - their Erlang cookies differ
    - they disagree on the node name, or only one uses long names
    - only one uses TLS between brokers
  code: COOKIE
  origin: rule
  patterns:
    - Invalid challenge reply
    - TCP connection succeeded but Erlang distribution failed
  run: mqctl doctor {name}
  transient: true
  source: RabbitMQ documentation, Clustering Guide
  example: '* TCP connection succeeded but Erlang distribution failed'

- cause: a broker cannot use its cookie file
  possible_causes:
    - '`fsGroup` makes the file group-readable in every new pod'
    - the file or its directory belongs to another user
    - the file is empty or holds an old cookie
  code: COOKIE
  origin: rule
  name: cookie-unusable
  patterns:
    - Cookie file \S+ must be accessible by owner only
    - 'Error when reading \S+\.erlang\.cookie: \w+'
    - 'Failed to create cookie file ''[^'']+'': \w+'
    - Too short cookie string
    - contents do not match RABBITMQ_ERLANG_COOKIE
  run: mqctl doctor {name}
  remark: prints the exact fix
  further_reading: docker-library/rabbitmq issues 318, 571
  example: Cookie file /var/lib/rabbitmq/.erlang.cookie must be accessible by owner only

- cause: it cannot resolve or reach the host in its node name
  possible_causes:
    - the headless Service is missing or doesn't publish unready pods
    - the node name has the wrong Service or cluster domain
    - a NetworkPolicy or service mesh blocks DNS or port 4369
  code: DNS
  origin: start
  name: unresolved-host
  patterns:
    - 'epmd error for host (?<host>[^:]+): (nxdomain|timeout|address)'
    - no_epmd_port
  computed: own-hostname
  risk: none; but changing the Service or cluster domain renames the brokers
  transient: true
  further_reading: RabbitMQ documentation, Clustering Guide
  example: 'ERROR: epmd error for host q-0.q-headless: nxdomain (non-existing domain)'

- cause: a lock file from an interrupted schema upgrade is blocking startup
  code: UPGRADE-LOCK
  origin: rule
  name: upgrade-lock
  patterns:
    - schema_upgrade_lock
    - previous_upgrade_failed
  run: mqctl recover {name}
  source: RabbitMQ 3.x, `rabbit_upgrade`
  example: throw:{error,previous_upgrade_failed}

- cause: this version denies a feature that the cluster uses
  code: DEPRECATED
  origin: rule
  name: denied-at-start
  patterns:
    - '`(?<feature>\w+)`: can''t deny deprecated feature'
    - failed_to_deny_deprecated_features,\[(?<features>[^\]]*)\]
  run: mqctl doctor {name}
  further_reading: RabbitMQ documentation, Deprecated Features
  example: 'Error during startup: {error,{failed_to_deny_deprecated_features,[transient_nonexcl_queues]}}'

- cause: this version requires the feature flag `{flag}`
  code: VERSION-STEP
  origin: rule
  name: flag-required
  patterns:
    - '`(?<flag>[\w.]+)`: required feature flag not enabled'
  fix: go back to the previous version and enable all feature flags
  run: mqctl doctor {name}
  remark: prints the exact fix
  risk: none; keep the volumes
  further_reading: RabbitMQ documentation, Feature Flags
  example: 'Feature flags: `stream_filtering`: required feature flag not enabled! It must be enabled before upgrading RabbitMQ.'

- cause: the other brokers do not support the feature flag `{flag}`
  code: VERSION-STEP
  origin: rule
  name: flag-unsupported
  patterns:
    - 'Feature flags: `(?<flag>[\w.]+)`: unsupported; aborting'
  fix: go back to the previous version
  run: mqctl doctor {name}
  risk: none; keep the volumes
  further_reading: RabbitMQ documentation, Feature Flags
  example: 'Feature flags: `amqp_filter_set_bug`: unsupported; aborting'

- cause: two brokers disagree on whether they are in the same cluster
  possible_causes:
    - one was reset or lost its volume
    - one was removed from the cluster while it was down
  code: INCONSISTENT
  origin: rule
  name: inconsistent
  patterns:
    - '[Nn]ode ''?(?<thinks>[^'' ]+)''? thinks it''s clustered with node ''?(?<with>[^'' ,]+)''?, but ''?[^'' ]+''? disagrees'
  run: mqctl doctor {name}
  risk: queues whose only copy was on the replaced broker are lost
  transient: true
  source: RabbitMQ documentation, Clustering Guide
  example: Node 'rabbit@q-0' thinks it's clustered with node 'rabbit@q-2', but 'rabbit@q-2' disagrees

- cause: its RabbitMQ version doesn't recognize the setting `{key}`
  possible_causes:
    - the setting is misspelled
    - it belongs to a plugin that isn't enabled
    - it only exists in other RabbitMQ versions
  code: NOT-READY
  origin: start
  patterns:
    - '(?:unknown variable: |tried to set )(?<key>[\w.$-]*\w)'
  fix: remove `{key}` from {conf}, or enable the plugin that provides it
  computed: remove-setting
  risk: none; but if the setting belongs to a plugin that you need, enable that plugin instead
  source: cuttlefish, `cuttlefish_error`
  further_reading: rabbitmq-server, `rabbit_prelaunch_conf`
  example: 'Conf file attempted to set unknown variable: queue_lazy_mode'

- cause: the setting `{key}` has an invalid value
  code: NOT-READY
  origin: start
  patterns:
    - 'Error transforming datatype for: (?<key>[\w.$-]*\w)'
  fix: correct `{key}` in {conf}, or remove it
  computed: remove-setting
  risk: the setting falls back to its default, so if you depend on it, correct its value instead
  source: cuttlefish, `cuttlefish_error`
  further_reading: rabbitmq-server, `rabbit_prelaunch_conf`
  example: 'Error transforming datatype for: log.console.use_colors'

- cause: it cannot read the file specified by `{key}`
  possible_causes:
    - the path is wrong, or nothing is mounted there
    - the broker's user has no permission to read it
  code: NOT-READY
  origin: start
  patterns:
    - '(?<key>\w[\w.$-]*) invalid, file does not exist'
  fix: mount the file, or remove `{key}` from {conf}
  computed: edit-configuration
  source: cuttlefish, `cuttlefish_error`
  further_reading: rabbitmq-server, `rabbit_prelaunch_conf`
  example: ssl_options.certfile invalid, file does not exist or cannot be read by the node

- cause: the file specified by `{key}` is missing, unreadable or not in PEM format
  code: NOT-READY
  origin: start
  patterns:
    - '(?<key>\w[\w.$-]*) invalid, PEM file does not exist'
  fix: mount a PEM file there, or correct `{key}` in {conf}
  computed: edit-configuration
  source: rabbitmq-server, `rabbit.schema`; cuttlefish, `cuttlefish_error`
  example: definitions.tls.certfile invalid, PEM file does not exist, cannot be read, or does not contain valid PEM-encoded X.509 certificate or private key data

- cause: the file {file}, specified by `{key}`, is not in the container
  code: NOT-READY
  origin: start
  patterns:
    - '\{options,\{(?<key>\w*file),\{?"(?<file>[^"]+)".*enoent'
  fix: mount the file, or correct `{key}` in {conf}
  computed: edit-configuration
  further_reading: Erlang/OTP, `ssl`
  example: '{options,{certfile,"/tls/tls.crt",{error,enoent}}}'

- cause: '{file} has a syntax error after line {line}'
  code: NOT-READY
  origin: start
  patterns:
    - Syntax error in (?<file>\S+) after line (?<line>[0-9]+)
  fix: correct that line in {conf}
  computed: edit-configuration
  source: cuttlefish, `cuttlefish_error`
  further_reading: rabbitmq-server, `rabbit_prelaunch_conf`
  example: Syntax error in /etc/rabbitmq/rabbitmq.conf after line 3 column 1, parsing incomplete

- cause: the definitions file is not valid JSON
  code: NOT-READY
  origin: start
  patterns:
    - '\bnot_json\b'
  fix: correct the `load_definitions` file
  computed: edit
  source: rabbitmq-server, `rabbit_definitions`
  example: 'Error during startup: {error,not_json}'

- cause: the definitions file refers to an undefined {kind} `{key}`
  code: NOT-READY
  origin: start
  patterns:
    - no_such_(?<kind>user|vhost),<<\\?"(?<key>[^"\\]+)
  fix: add the {kind} `{key}` to the `load_definitions` file
  computed: edit
  source: rabbitmq-server, `rabbit_definitions`
  example: 'Error during startup: {error,{no_such_vhost,<<"shop">>}}'

- cause: a policy in the definitions file has an invalid {key}
  code: NOT-READY
  origin: start
  patterns:
    - is not a valid (?<key>maximum length|message TTL|queue expiry|delivery limit)
  fix: write it as an integer in the `load_definitions` file
  computed: edit
  source: rabbitmq-server, `rabbit_policies`
  example: '1.073741824e+09 is not a valid maximum length in bytes'

- cause: RabbitMQ rejected the definitions file
  code: NOT-READY
  origin: start
  patterns:
    - '[{,]precondition_failed'
    - prior to importing definitions
  fix: correct the `load_definitions` file
  computed: edit
  minor: true
  source: rabbitmq-server, `rabbit_definitions`
  example: exit:{amqp_error,precondition_failed,"invalid arg",none}

- cause: its image doesn't include the plugin `{key}`
  code: NOT-READY
  origin: start
  patterns:
    - '(?:plugins_not_found|missing_dependencies),\s*\[:?(?<key>\w+)'
  fix: remove `{key}` from the plugins, or use an image that contains it
  computed: edit
  source: rabbitmq-server, `rabbit_plugins`
  example: 'Error during startup: {error,{missing_dependencies,[rabbitmq_top],[]}}'

- cause: a broker cannot load the plugin `{key}`, which may have been built for a newer Erlang
  code: NOT-READY
  patterns:
    - 'Failed to enable plugin "(?<key>\w+)": it may have been built with'
  fix: use a build of `{key}` that matches this RabbitMQ version
  source: rabbitmq-server, `rabbit_plugins`
  example: 'Failed to enable plugin "rabbitmq_top": it may have been built with an incompatible (more recent?) version of Erlang'

- cause: its image rejects the environment variable `{key}`
  code: NOT-READY
  origin: start
  patterns:
    - 'error: (?<key>RABBITMQ_\w+) is set but deprecated'
  fix: remove `{key}` from the environment, and use {conf} instead
  computed: remove-variable
  source: docker-library/rabbitmq, `docker-entrypoint.sh`
  example: 'error: RABBITMQ_VM_MEMORY_HIGH_WATERMARK is set but deprecated'

- cause: its node cannot execute its startup program
  possible_causes:
    - the image was built for a different CPU architecture
    - a startup script has no `#!` line
    - the node's copy of the image is damaged
  code: NOT-READY
  origin: start
  patterns:
    - exec format error
  fix: if the architecture is wrong, use an image built for the nodes' architecture
  computed: edit
  further_reading: Linux, `execve`, the error ENOEXEC
  example: 'exec /usr/local/bin/docker-entrypoint.sh: exec format error'

- cause: its image lacks the Bitnami scripts that the chart runs
  code: NOT-READY
  origin: start
  patterns:
    - '/opt/bitnami/scripts/\S+\.sh: [Nn]o such file'
  fix: use an image that was built for this chart, such as bitnamilegacy/rabbitmq
  computed: edit
  further_reading: Bitnami's chart, the `prepare-plugins-dir` init container
  example: '/bin/bash: line 3: /opt/bitnami/scripts/liblog.sh: No such file or directory'

- cause: a broker cannot decrypt a configuration value
  code: NOT-READY
  patterns:
    - Error while decrypting key|Missing passphrase or missing passphrase read method
  fix: check the encrypted value and the `config_entry_decoder` settings
  source: rabbitmq-server, `rabbit_prelaunch_errors`
  example: Error while decrypting key 'default_pass'. Please check encrypted value, passphrase, and encryption configuration

- cause: one of its ports is already in use
  possible_causes:
    - two listeners are configured with the same port
    - a sidecar uses it or, with `hostNetwork`, a process on the node does
    - a startup script has already started RabbitMQ
  code: NOT-READY
  origin: start
  patterns:
    - eaddrinuse
    - '\bport [0-9]+ (is )?in use'
    - already running on
    - could not bind to distribution port
  fix: change the port in {conf}, or remove the container that is using it
  computed: edit-configuration
  minor: true
  source: rabbitmq-server, `rabbit_prelaunch_errors`
  example: 'ERROR: could not bind to distribution port 25672 on host q-0.'

- cause: its Erlang cookie {file} is a directory
  code: NOT-READY
  origin: start
  patterns:
    - Cookie file (?<file>\S+) is of type directory
  fix: use `subPath` to mount the Secret key as a file
  computed: edit
  source: Erlang/OTP, `auth`
  example: Cookie file /var/lib/rabbitmq/.erlang.cookie is of type directory

- cause: its metadata was written by a different RabbitMQ version
  code: NOT-READY
  origin: start
  patterns:
    - table_attributes_mismatch
  fix: go back to the previous version
  computed: previous-version
  further_reading: RabbitMQ documentation, Upgrading RabbitMQ
  example: '{error,{schema_integrity_check_failed,[{table_attributes_mismatch,rabbit_user,[],[]}]}}'

- cause: its Khepri migration requires every Mnesia member to be running
  possible_causes:
    - its metadata was already migrated, but the other brokers still use Mnesia
    - another broker is down
  code: NOT-READY
  origin: start
  patterns:
    - all_mnesia_nodes_must_run
  run: mqctl recover {name}
  transient: true
  source: seen with RabbitMQ 4.3.6
  example: 'Error during startup: {error,{khepri_mnesia_migration_ex,all_mnesia_nodes_must_run,#{}}}'

- cause: it timed out enabling feature flags
  possible_causes:
    - its volume is blank, but the cluster still counts it as a member
    - another broker is unreachable or overloaded
  code: BLANK-VOLUME
  origin: start
  name: blank-member
  patterns:
    - '\{incompatible_feature_flags,\s*timeout\}'
  run: mqctl recover {name}
  remark: checks the volume and recommends `replace` if the broker never booted from it
  risk: '`replace` deletes this broker''s classic queues, but asks first'
  transient: true
  source: seen with RabbitMQ 4.3.6
  example: 'Error during startup: {error,{incompatible_feature_flags,timeout}}'

- cause: another broker was unavailable while it was joining
  possible_causes:
    - that broker was starting or stopping
    - it's down or unreachable
  code: NOT-READY
  origin: start
  patterns:
    - '\{node_not_running,'
    - '\{incompatible_feature_flags,\s*\{badrpc'
  run: kubectl delete pod {pod}
  remark: restarts it without waiting for the backoff
  transient: true
  further_reading: RabbitMQ documentation, Cluster Formation and Peer Discovery
  example: error:{case_clause,{error,{node_not_running,'rabbit@q-1'}}}

- cause: its metadata belongs to another cluster
  code: NOT-READY
  origin: start
  patterns:
    - Bad cookie in table definition
  run: mqctl recover {name} --evidence-only
  further_reading: StackStorm/stackstorm-k8s issue 378
  example: 'Failed to merge schema: Bad cookie in table definition rabbit_user'

- cause: its service account is not allowed to list endpoints
  code: NOT-READY
  origin: start
  patterns:
    - '(Failed to fetch a list of nodes from Kubernetes API|Failed to get nodes from k8s)\s*[:-]\s*"?403'
  fix: give it a Role with access to endpoints
  computed: allow-discovery
  further_reading: RabbitMQ documentation, Cluster Formation and Peer Discovery
  example: 'Failed to fetch a list of nodes from Kubernetes API: 403'

- cause: peer discovery is looking for a Service that does not exist
  code: NOT-READY
  origin: start
  patterns:
    - '(Failed to fetch a list of nodes from Kubernetes API|Failed to get nodes from k8s)\s*[:-]\s*"?404'
  fix: correct `cluster_formation.k8s.service_name` in {conf}
  computed: edit-configuration
  further_reading: RabbitMQ documentation, Cluster Formation and Peer Discovery
  example: 'Failed to fetch a list of nodes from Kubernetes API: 404'

- cause: its peer discovery request to the Kubernetes API failed
  possible_causes:
    - a NetworkPolicy or service mesh blocks the request
    - the pod cannot resolve `cluster_formation.k8s.host`
    - the service account's token or CA certificate is missing or invalid
  code: NOT-READY
  origin: start
  patterns:
    - '(Failed to fetch a list of nodes from Kubernetes API|Failed to get nodes from k8s)\s*[:-]\s*"?'
    - failed_connect,\[\{to_address,\{\W+kubernetes\.default
  fix: check that NetworkPolicies and the service mesh let the pods reach the API server
  transient: true
  further_reading: RabbitMQ documentation, Cluster Formation and Peer Discovery
  example: 'Failed to fetch a list of nodes from Kubernetes API: 503'

- cause: it tried to write to a read-only file system
  possible_causes:
    - the path is on a ConfigMap, a Secret or another read-only mount
    - the container has `readOnlyRootFilesystem`
    - the node remounted the volume as read-only after a disk error
  code: NOT-READY
  origin: start
  patterns:
    - '[Rr]ead-only file system'
    - '\berofs\b'
  fix: if the pod's spec makes that path read-only, mount a writable volume there
  computed: writable-root
  minor: true
  further_reading: rabbitmq-server issue 3435; docker-library/rabbitmq issue 474
  example: 'touch: cannot touch ''/etc/rabbitmq/rabbitmq.conf'': Read-only file system'

- cause: the Erlang VM cannot allocate enough memory
  possible_causes:
    - the broker needs more memory than it can get
    - the container's open file limit is huge, which older images can't handle
    - a bug made it request an absurd amount
  code: MEM
  origin: start
  patterns:
    - Cannot (re)?allocate [0-9]+ bytes
  fix: if the requested size is plausible, raise the memory limit
  computed: more-memory
  source: Erlang/OTP, `erl_alloc`
  further_reading: rabbitmq-server issue 39
  example: 'eheap_alloc: Cannot allocate 1048576 bytes of memory (of type "heap").'

- cause: its container is not allowed to raise the open file limit
  code: NOT-READY
  origin: start
  patterns:
    - 'ulimit: open files: cannot modify limit'
  fix: keep the node's default open file limit
  computed: open-files
  minor: true
  further_reading: bitnami/charts issues 19294, 27048
  example: 'ulimit: open files: cannot modify limit: Operation not permitted'

- cause: it has too many open files
  code: NOT-READY
  origin: start
  patterns:
    - (during startup|exited with reason).*(\bemfile\b|too many open files)
  fix: raise the open file limit
  computed: more-open-files
  further_reading: rabbitmq-server issue 1670
  example: 'Error during startup: {error,emfile}'

- cause: its start script isn't allowed to act as root
  possible_causes:
    - the container's capabilities were dropped
    - the storage doesn't trust root, as with NFS
  code: NOT-READY
  origin: start
  patterns:
    - '^chown: .*: Operation not permitted'
    - failed switching to .*operation not permitted
  fix: set `runAsUser` to the broker's user, so that the script doesn't need to
  computed: numeric-user
  minor: true
  source: seen with the official image's entry point and `drop [ALL]`
  example: "chown: changing ownership of '/var/lib/rabbitmq': Operation not permitted"

- cause: it has no permission to write to its volume
  code: NOT-READY
  origin: start
  patterns:
    - (cannot_create_(db|mnesia)_dir|Failed to create Ra data directory).*eacces
    - ([\s'"‘]/(var/lib|bitnami)/rabbitmq|/mnesia)\b.*([Pp]ermission denied|\beacces\b|Operation not permitted)
  fix: set `fsGroup` to the broker's group
  computed: writable-volume
  minor: true
  further_reading: rabbitmq-server issues 1779, 8092
  example: 'mkdir: cannot create directory ''/var/lib/rabbitmq/mnesia'': Permission denied'

- cause: a broker's feature flags are incompatible with its version or its cluster
  code: VERSION-STEP
  origin: rule
  patterns:
    - disabled_required_feature_flag|incompatible_feature_flags
  run: mqctl doctor {name}
  risk: none; keep the volumes
  transient: true
  further_reading: RabbitMQ documentation, Feature Flags
  example: 'Error during startup: {error,incompatible_feature_flags}'

- cause: the brokers lost contact and kept running separately
  possible_causes:
    - the network between them failed
    - one of them was suspended or starved of CPU
  code: SPLIT
  origin: rule
  patterns:
    - '(running|starting)_partitioned_network|Partial partition detected'
  run: mqctl doctor {name}
  risk: the side that restarts loses its changes
  transient: true
  further_reading: rabbitmq-server issues 2230, 8110
  example: mnesia_event got {inconsistent_database, running_partitioned_network, 'rabbit@q-1'}

- cause: a broker timed out waiting for its peers
  possible_causes:
    - the brokers that stopped after it aren't running
    - it cannot resolve or reach them
  code: BOOT-MNESIA
  origin: rule
  name: no-tables
  patterns:
    - '(timeout|failed)_waiting_for_(for_)?tables'
  run: mqctl recover {name}
  risk: none; but deleting a volume or forcing a boot loses queues, users and messages
  transient: true
  source: RabbitMQ documentation, Clustering Guide
  example: 'Error while waiting for Mnesia tables: {timeout_waiting_for_tables,[rabbit_user]}'

- cause: a broker is waiting for its peers
  possible_causes:
    - the brokers that stopped after it aren't running
    - it cannot resolve or reach them
  code: BOOT-MNESIA
  origin: rule
  patterns:
    - Waiting for Mnesia tables for [0-9]+ ms, [0-8] retries left
    - Timeout contacting cluster nodes
  run: mqctl recover {name}
  risk: none; but deleting a volume or forcing a boot loses queues, users and messages
  transient: true
  source: RabbitMQ documentation, Clustering Guide
  example: Waiting for Mnesia tables for 30000 ms, 7 retries left

- cause: the metadata store has no leader
  possible_causes:
    - fewer than a majority of the brokers are running
    - the brokers cannot reach each other
  code: KHEPRI-LEADER
  origin: rule
  name: no-leader
  patterns:
    - timeout_waiting_for_leader
    - timeout_waiting_for_khepri_projections
    - Khepri cluster could be in minority
  run: mqctl recover {name}
  risk: none; but deleting a volume or forcing a boot loses queues, users and messages
  transient: true
  source: RabbitMQ documentation, Metadata Store
  example: exit:timeout_waiting_for_leader

- cause: the broker is force-booted every time it starts
  code: FORCEBOOT-ON
  name: forced-boot
  patterns:
    - Forcing node to start\.\.\.
    - Forcing boot of cluster instance
  fix: turn off force boot
  run: mqctl doctor {name}
  remark: prints the exact fix
  risk: none; if it stays enabled, a full shutdown can lose queues and users
  further_reading: bitnami/charts issue 16081
  example: Forcing node to start...

- cause: Bitnami's setup failed to boot it, and discarded the log that says why
  possible_causes:
    - it has too little CPU to boot in time
    - a setting is invalid
    - it can't resolve or reach its peers or the API server
  code: NOT-READY
  origin: start
  patterns:
    - Couldn't start RabbitMQ in background
  fix: set the chart value `image.debug` to true, which shows the log of the next attempt
  computed: edit
  minor: true
  source: Bitnami's RabbitMQ image, `librabbitmq.sh`
  example: "ERROR ==> Couldn't start RabbitMQ in background."
