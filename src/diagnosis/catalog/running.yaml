# Messages from a running broker. `doctor` only matches the `broker`, `state` and `client` origins
# at the start of a log message, so their patterns must begin with the broker's own text.

- cause: publishers are blocked because disk space is low
  code: DISK-ALARM
  patterns:
    - low on disk|Free disk space alarm on node
    - disk resource limit alarm set
    - Free disk space is insufficient
  run: mqctl doctor {name}
  further_reading: RabbitMQ documentation, Memory and Disk Alarms
  example: disk resource limit alarm set on node 'rabbit@q-0'.

- cause: publishers are blocked because a broker is using too much memory
  code: MEM
  patterns:
    - low on memory|Memory alarm on node
    - memory resource limit alarm set
    - vm_memory_high_watermark set\. Memory used
  run: mqctl doctor {name}
  further_reading: RabbitMQ documentation, Memory and Disk Alarms
  example: memory resource limit alarm set on node 'rabbit@q-0'.

- cause: clients are using the feature `{feature}`, which the brokers deny
  code: DEPRECATED
  patterns:
    - 'Deprecated features: `(?<feature>\w+)`: .*(not permitted anymore|not permitted per the configuration)'
  run: mqctl doctor {name}
  source: seen with RabbitMQ 4.3.6
  example: 'Deprecated features: `transient_nonexcl_queues`: Feature `transient_nonexcl_queues` is deprecated. By default, this feature is not permitted anymore.'

- cause: quorum queues and streams refuse consumers with a global prefetch
  code: DEPRECATED
  name: global-prefetch
  patterns:
    - NOT_IMPLEMENTED - .* does not support global qos
    - 'operation basic.consume caused a connection exception not_implemented: .* does not support global qos'
  run: mqctl doctor {name}
  source: seen with RabbitMQ 4.3.6
  example: 'operation basic.consume caused a connection exception not_implemented: "queue ''q'' in vhost ''/'' does not support global qos"'

- cause: a metadata store operation timed out
  possible_causes:
    - a majority of the brokers are down or unreachable
    - the brokers or their disks are overloaded
  code: KHEPRI-LEADER
  patterns:
    - metadata store operation timed out
    - failed to declare .* because the operation timed out
  run: mqctl doctor {name}
  source: rabbitmq-server, `rabbit_channel`
  example: failed to declare exchange 'x' in vhost '/' because the operation timed out

- cause: a new quorum queue could not start on a majority of its brokers
  code: QQ-LEADERLESS
  patterns:
    - cluster_not_formed
    - 'ra: failed to form'
  run: mqctl doctor {name}
  further_reading: rabbitmq-server issues 9366, 13828
  example: 'Cannot declare quorum queue ''q'' in vhost ''/'' on node ''rabbit@q-0'' with leader on node ''rabbit@q-0'': cluster_not_formed'

- cause: a quorum queue is not responding
  possible_causes:
    - it has no leader because most of its members are down
    - its leader is overloaded
  code: QQ-LEADERLESS
  patterns:
    - timed out consuming from quorum queue
  run: mqctl doctor {name}
  risk: none; but deleting the queue loses its messages
  further_reading: rabbitmq-server issues 9366, 13828
  example: timed out consuming from quorum queue 'q' in vhost '/'

- cause: the stream coordinator is unavailable
  possible_causes:
    - most of its members are down or unreachable
    - it's overloaded or still starting
  code: QQ-LEADERLESS
  patterns:
    - Stream coordinator unavailable for
  run: mqctl doctor {name}
  source: rabbitmq-server, `rabbit_channel`
  example: Stream coordinator unavailable for queue 's' in vhost '/'

- cause: the broker hosting a classic queue is down or unreachable
  code: STOPPED-Q
  patterns:
    - home node .* is down or inaccessible
  run: mqctl doctor {name}
  risk: none; but deleting the queue loses its messages
  source: rabbitmq-server, `rabbit_amqqueue`
  example: NOT_FOUND - home node 'rabbit@q-1' of durable queue 'c' in vhost '/' is down or inaccessible

- cause: a classic queue is not running
  code: STOPPED-Q
  patterns:
    - process is stopped by supervisor
    - has crashed and failed to restart
  run: mqctl doctor {name}
  risk: none; but deleting the queue loses its messages
  source: rabbitmq-server, `rabbit_amqqueue`
  example: NOT_FOUND - queue 'c' in vhost '/' process is stopped by supervisor

- cause: a queue is not responding
  possible_causes:
    - its broker is down or unreachable
    - the queue is overloaded or still recovering
  code: STOPPED-Q
  patterns:
    - failed to perform operation on queue .* due to timeout
  run: mqctl doctor {name}
  risk: none; but deleting the queue loses its messages
  source: rabbitmq-server, `rabbit_amqqueue`
  example: NOT_FOUND - failed to perform operation on queue 'c' in vhost '/' due to timeout

- cause: a virtual host is down on this broker
  code: STOPPED-Q
  patterns:
    - (vhost|virtual host) '[^']*' is down
  run: mqctl doctor {name}
  risk: none; but deleting the queue loses its messages
  source: rabbitmq-server, `rabbit_reader`
  example: 'access to vhost ''/'' refused for user ''app'': vhost ''/'' is down'

- cause: a TLS certificate has expired or has the wrong names
  code: CERTIFICATE
  patterns:
    - certificate[_ ]expired
    - hostname_check_failed
  run: mqctl doctor {name}
  further_reading: RabbitMQ documentation, Troubleshooting TLS
  example: '{tls_alert,{certificate_expired,"received an alert"}}'

- cause: the metadata store or stream coordinator started empty because coordination/*/*/config was damaged
  code: DATA-LOST
  origin: loss-of-copy
  patterns:
    - 'pre_init failed to read config file for UId ''RABBIT'
  fix: restore the volume from a snapshot; if you can't, and need the queues and users without their messages
  run: mqctl definitions import {name} --file BACKUP
  risk: the messages in every queue may already be lost
  source: seen with RabbitMQ 4.3.6
  example: 'pre_init failed to read config file for UId ''RABBITVCMSPIMFEFJ7'', Err parsing'

- cause: Mnesia started without its damaged table {table}
  code: DATA-LOST
  origin: loss-of-copy
  patterns:
    - 'Mnesia\(\S+\): Data may be missing, Corrupt logfile deleted: "\S*/(?<table>\w+)\.DC[DL]"'
  fix: restore the volume from a snapshot; if you don't have one
  run: mqctl definitions import {name} --file BACKUP
  risk: the table's contents are already lost
  source: seen with RabbitMQ 4.0.5
  example: 'Mnesia(''rabbit@q-0''): Data may be missing, Corrupt logfile deleted: "/data/rabbit@q-0/rabbit_user_permission.DCD", {not_a_log_file,'

- cause: a quorum queue started empty because its files were damaged or missing
  code: DATA-LOST
  origin: loss-of-copy
  patterns:
    - 'Quorum queue recovery: configured member of (?<queue>.*) was not found on this node'
  fix: republish its messages and check the storage
  risk: its messages are already lost, unless a broker with an intact copy became the leader
  source: seen with RabbitMQ 4.3.6
  example: 'Quorum queue recovery: configured member of queue ''q'' in vhost ''/'' was not found on this node. Starting member as a new one.'

- cause: a classic queue dropped persistent messages that were missing from its store
  code: DATA-LOST
  origin: loss
  patterns:
    - 'Queue .* in vhost .* dropped [1-9][0-9]*/[0-9]+/[0-9]+ persistent messages and [0-9]+ transient messages after unclean shutdown$'
  fix: republish them and check the storage under msg_stores/
  risk: they are already lost; if this was just a crash, none of them had been confirmed
  source: seen with RabbitMQ 4.3.6
  example: 'Queue q in vhost / dropped 100/0/0 persistent messages and 0 transient messages after unclean shutdown'

- cause: a broker treated a virtual host as deleted and removed the messages from its classic queues
  code: DATA-LOST
  origin: loss
  patterns:
    - Virtual host '.*' is gone\. Stopping its top level supervisor
  fix: unless you deleted that virtual host, republish the messages and upgrade to RabbitMQ 4.2.7, 4.3.1 or later
  run: mqctl explain BLANK-VOLUME
  risk: the messages are already lost
  source: seen with RabbitMQ 4.2.5 after a peer started with a blank volume
  further_reading: rabbitmq-server pull request 16422
  example: Virtual host '/' is gone. Stopping its top level supervisor.

- cause: a virtual host's message store failed to start; a file under msg_stores/ may be damaged
  code: STOPPED-Q
  origin: state
  patterns:
    - Failed to start message store of type
  run: mqctl recover {name}
  further_reading: rabbitmq-server issue 16847
  example: 'Failed to start message store of type msg_store_persistent for vhost ''/'': {badmatch,#{}}'

- cause: a virtual host cannot load its data
  code: STOPPED-Q
  origin: state
  patterns:
    - Unable to (recover|initialize) vhost
  run: mqctl recover {name}
  further_reading: rabbitmq-server issue 6659
  example: Unable to recover vhost <<"/">> data. Reason {badmatch,{error,not_found}}

- cause: a quorum queue or the stream coordinator cannot read its files
  code: QQ-LEADERLESS
  origin: state
  patterns:
    - pre_init failed to read config file
    - 'recover: quorum queue .* could not be restarted'
  run: mqctl recover {name}
  source: seen with RabbitMQ 4.2.5
  example: pre_init failed to read config file for UId '2F_Q1', Err {0,erl_parse,[]}

- cause: a broker is out of file descriptors and cannot accept connections
  possible_causes:
    - the open file limit is too low for the load
    - an application is leaking connections
  code: BROKER-WARNING
  origin: broker
  effect: refused
  patterns:
    - 'Ranch acceptor reducing accept rate: out of file descriptors'
    - file descriptor limit alarm set
  fix: if this many connections are expected, raise the open file limit
  computed: more-open-files
  further_reading: rabbitmq-server issue 1670
  example: 'Ranch acceptor reducing accept rate: out of file descriptors'

- cause: a classic queue crashed
  possible_causes:
    - the broker ran out of disk space or file descriptors
    - one of the queue's files is damaged
    - a bug in RabbitMQ
  code: BROKER-WARNING
  origin: broker
  patterns:
    - Restarting crashed queue
  run: mqctl logs {name}
  remark: shows the crash report
  risk: transient messages are lost in each crash
  further_reading: rabbitmq-server issue 1670
  example: Restarting crashed queue 'c' in vhost '/'.

- cause: messages are being dropped because dead-letter exchanges form a cycle
  code: BROKER-WARNING
  origin: broker
  patterns:
    - Message dropped because the following list of queues
    - Message dropped\. Dead-letter queues cycle detected
  fix: change the dead-letter exchange of one of these queues
  source: rabbitmq-server, `rabbit_dead_letter`
  example: Message dropped because the following list of queues (ordered by death recency) contains a dead letter cycle without reason 'rejected'.

- cause: a quorum queue is holding dead letters that have nowhere to go
  code: BROKER-WARNING
  origin: broker
  patterns:
    - Cannot forward any dead-letter messages from source
  fix: declare the dead-letter exchange and bind a queue to it
  source: rabbitmq-server, `rabbit_fifo_dlx_worker`
  example: Cannot forward any dead-letter messages from source queue 'q' in vhost '/' because its configured dead-letter-exchange exchange 'x' in vhost '/' does not exist.

- cause: a classic queue deleted a damaged index file
  code: DATA-LOST
  origin: loss
  patterns:
    - Deleting invalid v2 segment file
  fix: republish the missing messages and check the storage
  risk: the messages in this file are already lost
  source: seen with RabbitMQ 4.2.5
  example: Deleting invalid v2 segment file /var/lib/rabbitmq/mnesia/rabbit@q-0/msg_stores/vhosts/6/queues/6/0.qi (file has invalid header)

- cause: a broker cannot measure free disk space, so it won't raise a disk alarm
  possible_causes:
    - the image has no `df`
    - '`df` hangs or prints something unexpected for this volume'
  code: BROKER-WARNING
  origin: broker
  patterns:
    - Free disk space monitor failed to start
  fix: check that `df` works in the broker's container
  source: rabbitmq-server, `rabbit_disk_monitor`
  example: Free disk space monitor failed to start!

- cause: consumers are being canceled for not acknowledging in time
  code: CLIENT-REFUSED
  origin: broker
  effect: disconnected
  patterns:
    - Consumer .* on channel [0-9]+ (and .* )?has timed out
  fix: acknowledge sooner, or raise `consumer_timeout` in {conf}
  source: rabbitmq-server, `rabbit_channel`
  example: Consumer 'a' on channel 1 and queue 'q' in vhost '/' has timed out waiting for a consumer acknowledgement

- cause: clients are publishing messages over the limit of {limit} bytes
  code: CLIENT-REFUSED
  origin: client
  patterns:
    - message size [0-9]+ is larger than (configured )?max size (?<limit>[0-9]+)
  fix: send smaller messages, or raise `max_message_size` in {conf}
  risk: large messages use a lot of memory
  source: seen with RabbitMQ 4.2.5
  example: message size 20000000 is larger than configured max size 16777216

- cause: clients are requesting a frame size that RabbitMQ 4.1 and later reject
  code: CLIENT-REFUSED
  origin: client
  patterns:
    - '(failed to negotiate connection parameters: )?negotiated frame_max = [0-9]+.* is lower than'
  fix: set `frame_max` to 131072 in these clients, or update the client library
  source: seen with RabbitMQ 4.2.5
  example: 'failed to negotiate connection parameters: negotiated frame_max = 4096 is lower than the minimum allowed value (8192)'

- cause: clients are redeclaring a queue or exchange with a different `{key}`
  code: CLIENT-REFUSED
  origin: client
  patterns:
    - inequivalent arg '(?<key>[\w-]+)' for
  fix: change `{key}` in these clients to match the existing queue or exchange
  risk: none; but deleting the queue loses its messages
  source: seen with RabbitMQ 4.2.5
  example: 'inequivalent arg ''durable'' for queue ''q'' in vhost ''/'': received ''false'' but current is ''true'''

- cause: clients are using `{key}`, which this queue type doesn't support
  code: CLIENT-REFUSED
  origin: client
  patterns:
    - invalid arg '(?<key>[\w-]+)' for .* of queue type
  fix: in these clients, remove `{key}`, or set `x-queue-type` to `classic`
  risk: classic queues aren't replicated
  source: seen with RabbitMQ 4.2.5
  example: invalid arg 'x-max-priority' for queue 'q' in vhost '/' of queue type rabbit_quorum_queue

- cause: clients are sending an invalid value for `{key}`
  code: CLIENT-REFUSED
  origin: client
  patterns:
    - invalid arg '(?<key>[\w-]+)' for
  fix: correct the type or value of `{key}` in these clients
  source: seen with RabbitMQ 4.2.5
  example: 'invalid arg ''x-message-ttl'' for queue ''q'' in vhost ''/'': "expected integer, got longstr"'

- cause: clients are declaring a quorum queue or stream as {key}
  code: CLIENT-REFUSED
  origin: client
  patterns:
    - invalid property '(?<key>[\w-]+)' for
  fix: in these clients, declare a durable queue, or set `x-queue-type` to `classic`
  risk: classic queues aren't replicated
  source: seen with RabbitMQ 4.2.5
  example: invalid property 'auto-delete' for queue 'q' in vhost '/'

- cause: consumers are acknowledging messages twice, on the wrong channel or in auto-ack mode
  code: CLIENT-REFUSED
  origin: client
  patterns:
    - unknown delivery tag [0-9]
  fix: acknowledge each message once, on the channel that delivered it
  source: seen with RabbitMQ 4.2.5
  example: unknown delivery tag 7

- cause: clients are using an exchange that does not exist
  code: CLIENT-REFUSED
  origin: client
  patterns:
    - no exchange '
  fix: declare the exchange, or correct its name in these clients
  minor: true
  source: seen with RabbitMQ 4.2.5
  example: no exchange 'nope' in vhost '/'

- cause: clients are using a queue that does not exist
  possible_causes:
    - it was never declared in this virtual host
    - it expired, or was exclusive or auto-delete
  code: CLIENT-REFUSED
  origin: client
  patterns:
    - no queue '
  fix: declare the queue, or correct its name in these clients
  minor: true
  source: seen with RabbitMQ 4.2.5
  example: no queue 'nope' in vhost '/'

- cause: clients are declaring an exchange of an unknown type
  possible_causes:
    - its plugin isn't enabled
    - the type is misspelled
  code: CLIENT-REFUSED
  origin: client
  explained_by: [EXCHANGE-TYPE]
  patterns:
    - '(unknown|invalid) exchange type ''(?<type>[^'']*)'
  fix: if the type is spelled correctly, enable the plugin for this exchange type
  source: seen with RabbitMQ 4.2.5
  example: unknown exchange type 'x-delayed-message'

- cause: clients are publishing with another user's `user_id`
  code: CLIENT-REFUSED
  origin: client
  patterns:
    - user_id property set to
  fix: remove `user_id`, or give the user the `impersonator` tag
  source: seen with RabbitMQ 4.2.5
  example: user_id property set to 'bob' but authenticated user was 'app'

- cause: clients are publishing with an invalid `expiration`
  code: CLIENT-REFUSED
  origin: client
  patterns:
    - invalid expiration '
  fix: send a whole number of milliseconds, as a string
  source: seen with RabbitMQ 4.2.5
  example: 'invalid expiration ''1.5'': {leftover_string,".5"}'

- cause: clients are using direct reply-to without a reply consumer
  code: CLIENT-REFUSED
  origin: client
  patterns:
    - fast reply consumer does not exist
  fix: consume from `amq.rabbitmq.reply-to` on the same channel first
  source: seen with RabbitMQ 4.2.5
  example: fast reply consumer does not exist

- cause: clients are declaring a name with the reserved prefix `amq.`
  code: CLIENT-REFUSED
  origin: client
  patterns:
    - '(queue|exchange) name ''.*'' contains reserved prefix'
  fix: use a different name, or let the broker choose one
  source: seen with RabbitMQ 4.2.5
  example: queue name 'amq.x' contains reserved prefix 'amq.*'

- cause: clients are trying to declare or bind the default exchange
  code: CLIENT-REFUSED
  origin: client
  patterns:
    - operation not permitted on the default exchange
  fix: use a named exchange in these clients
  source: seen with RabbitMQ 4.2.5
  example: operation not permitted on the default exchange

- cause: stream consumers aren't setting a prefetch count
  code: CLIENT-REFUSED
  origin: client
  patterns:
    - consumer prefetch count is not set for
  fix: call basic.qos before basic.consume
  source: seen with RabbitMQ 4.2.5
  example: consumer prefetch count is not set for stream queue 'q' in vhost '/'

- cause: clients are calling {key} on a stream
  code: CLIENT-REFUSED
  origin: client
  patterns:
    - '(?<key>basic\.get|queue\.purge) not supported by stream queues'
  fix: use a consumer and a retention policy instead
  source: seen with RabbitMQ 4.2.5
  example: basic.get not supported by stream queues queue 'q' in vhost '/'

- cause: clients are mixing transactions and confirms on one channel
  code: CLIENT-REFUSED
  origin: client
  patterns:
    - cannot switch from (tx to confirm|confirm to tx) mode
  fix: use a separate channel for each
  source: seen with RabbitMQ 4.2.5
  example: cannot switch from tx to confirm mode

- cause: clients are using another connection's exclusive queue
  code: CLIENT-REFUSED
  origin: client
  effect: harmless
  patterns:
    - cannot obtain exclusive access to locked
  fix: let the broker name exclusive queues
  minor: true
  source: seen with RabbitMQ 4.2.5
  example: cannot obtain exclusive access to locked queue 'q' in vhost '/'.

- cause: consumers are being refused because a queue has an exclusive consumer
  code: CLIENT-REFUSED
  origin: client
  effect: harmless
  patterns:
    - queue '.*' in vhost '.*' in exclusive use
  fix: use a single active consumer instead
  minor: true
  source: seen with RabbitMQ 4.2.5
  example: queue 'q' in vhost '/' in exclusive use

- cause: clients are requesting a virtual host that does not exist
  code: CLIENT-REFUSED
  origin: client
  patterns:
    - vhost (?<vhost>\S+) not found
  fix: correct the URL (`/` is written as `%2F`), or create the virtual host and give the user permissions in it (in a profile, under `users`)
  source: seen with RabbitMQ 4.2.5
  example: vhost nope not found

- cause: channels are being closed because consumers don't acknowledge in time
  code: CLIENT-REFUSED
  origin: client
  effect: disconnected
  patterns:
    - delivery acknowledgement on channel [0-9]+ timed out
  fix: acknowledge sooner, or raise `consumer_timeout` in {conf}
  source: rabbitmq-server, `rabbit_channel`
  example: 'delivery acknowledgement on channel 1 timed out. Timeout value used: 1800000 ms.'

- cause: clients were refused while their virtual host was closed
  code: CLIENT-REFUSED
  origin: client
  effect: harmless
  explained_by: [VHOST-CLOSED, UNFINISHED]
  patterns:
    - 'access to vhost.*connection limit \(0\) is reached'
  fix: let them reconnect; mqctl only closes a virtual host while it recreates queues
  minor: true
  source: rabbitmq-server, `rabbit_reader`
  example: 'access to vhost ''/'' refused for user ''app'': connection limit (0) is reached'

- cause: clients are hitting a connection limit
  code: CLIENT-REFUSED
  origin: client
  explained_by: [VHOST-CLOSED, LEAK]
  patterns:
    - '(access to vhost|connection refused).*connection limit \([0-9]+\) is reached'
  fix: reuse connections, or raise the limit for the user, virtual host or broker
  source: rabbitmq-server, `rabbit_reader`
  example: 'access to vhost ''/'' refused for user ''app'': connection limit (10) is reached'

- cause: a user has no permissions in the requested virtual host
  code: CLIENT-REFUSED
  origin: client
  explained_by: [MISSING-USER]
  patterns:
    - access to vhost '.*' refused for user '[^']*'([^:]|$)
  fix: find out who runs this client, and correct its virtual host if it doesn't belong there
  risk: this could be an intruder, so only grant access to an application that you recognize
  source: rabbitmq-server, `rabbit_access_control`
  example: access to vhost 'shop' refused for user 'app'

- cause: a user is missing a permission for a queue or exchange
  code: CLIENT-REFUSED
  origin: client
  patterns:
    - '((configure|read|write) )?access to (queue|exchange|topic) ''.* refused for user'
  fix: find out who runs this client, and whether it should use that queue or exchange at all
  risk: this could be an intruder, so only grant access to an application that you recognize
  source: rabbitmq-server, `rabbit_access_control`
  example: configure access to queue 'q' in vhost '/' refused for user 'app'

- cause: clients are hitting a channel limit
  code: CLIENT-REFUSED
  origin: client
  explained_by: [LEAK]
  patterns:
    - number of channels opened .*has reached
  fix: close unused channels, or raise `channel_max` in {conf}
  source: rabbitmq-server, `rabbit_reader`
  example: number of channels opened (2047) has reached the negotiated channel_max (2047)

- cause: clients are hitting a queue limit
  code: CLIENT-REFUSED
  origin: client
  patterns:
    - '(cannot declare queue ''.*'': )?queue limit in .* is reached'
  fix: delete unused queues, or raise the limit
  source: rabbitmq-server, `rabbit_queue_type`
  example: 'cannot declare queue ''q'': queue limit in vhost ''/'' (10) is reached'

- cause: clients are reusing a consumer tag on the same channel
  code: CLIENT-REFUSED
  origin: client
  patterns:
    - attempt to reuse consumer tag
  fix: let the broker choose the tag
  source: rabbitmq-server, `rabbit_channel`
  example: attempt to reuse consumer tag 'a'

- cause: clients are using a closed channel or sharing one between threads
  code: CLIENT-REFUSED
  origin: client
  patterns:
    - expected 'channel.open'
    - second 'channel.open' seen
  fix: use one channel per thread, and open a new one after an error
  minor: true
  source: rabbitmq-server, `rabbit_channel`
  example: expected 'channel.open'

- cause: clients are logging in as a user that can only connect from localhost
  code: CLIENT-REFUSED
  origin: client
  explained_by: [LOGIN-REFUSED]
  patterns:
    - '\w+ login refused: user ''[^'']*'' can only connect via localhost'
  fix: give these clients their own user
  computed: own-user
  minor: true
  source: rabbitmq-server, `rabbit_reader`
  example: 'PLAIN login refused: user ''guest'' can only connect via localhost'

- cause: a user isn't allowed to use the management UI or HTTP API
  code: CLIENT-REFUSED
  origin: client
  patterns:
    - 'HTTP access denied: user ''[^'']*'' - (Not \w+ user|User can only log in via localhost)'
  fix: log in as a user other than `guest` that has the required tag, such as `management`
  minor: true
  source: rabbitmq-server, `rabbit_web_dispatch_access_control`
  example: 'HTTP access denied: user ''app'' - Not management user'

- cause: clients are requesting more channels than the broker allows
  code: CLIENT-REFUSED
  origin: client
  patterns:
    - '(failed to negotiate connection parameters: )?negotiated channel_max = '
  fix: set `channel_max` to 2047 or less in these clients
  minor: true
  source: rabbitmq-server, `rabbit_reader`
  example: 'failed to negotiate connection parameters: negotiated channel_max = 0 (no limit) is higher than the maximum allowed value (2047)'

- cause: connections are being closed because clients missed heartbeats
  possible_causes:
    - long-running work is blocking the connection's thread
    - the client was suspended or starved of CPU
    - the network or a proxy dropped the connection
  code: CLIENT-REFUSED
  origin: client
  effect: disconnected
  patterns:
    - missed heartbeats from client
  fix: keep long-running work off the connection's thread, and check the network
  minor: true
  source: seen with RabbitMQ 4.2.5
  example: 'missed heartbeats from client, timeout: 60s'

- cause: TLS handshakes fail because clients don't trust the brokers' certificate
  possible_causes:
    - the client doesn't have the CA certificate
    - the certificate doesn't list the hostname that the client uses
  code: CERTIFICATE
  origin: client
  patterns:
    - 'TLS server: In state \w+ .*received CLIENT ALERT: Fatal - (Unknown CA|Bad Certificate|Certificate Unknown|Unsupported Certificate)'
    - 'TLS server: In state \w+ .*generated SERVER ALERT: Fatal - Bad Record MAC.*record_type_mismatch,21'
  fix: give these clients the CA certificate, and have them connect to a hostname in the brokers' certificate
  computed: export-authority
  minor: true
  further_reading: RabbitMQ documentation, Troubleshooting TLS-enabled Connections
  example: 'TLS server: In state certify received CLIENT ALERT: Fatal - Unknown CA'

- cause: TLS handshakes fail because clients consider the brokers' certificate expired
  code: CERTIFICATE
  origin: client
  patterns:
    - 'TLS server: In state \w+ .*received CLIENT ALERT: Fatal - Certificate Expired'
  fix: check its dates and renew it, or else correct these clients' clocks
  minor: true
  further_reading: RabbitMQ documentation, Troubleshooting TLS-enabled Connections
  example: 'TLS server: In state hello received CLIENT ALERT: Fatal - Certificate Expired'

- cause: TLS handshakes fail because the brokers require a client certificate
  code: CERTIFICATE
  origin: client
  patterns:
    - 'TLS server: In state \w+ .*generated SERVER ALERT: Fatal - (Certificate [Rr]equired|Handshake Failure.*no_client_certificate)'
  fix: give these clients a certificate from the brokers' CA, or set `ssl_options.fail_if_no_peer_cert = false` in {conf}
  risk: with the setting, clients can connect without a certificate
  minor: true
  further_reading: RabbitMQ documentation, Troubleshooting TLS-enabled Connections
  example: 'TLS server: In state wait_cert at tls_handshake_1_3.erl:1497 generated SERVER ALERT: Fatal - Certificate required'

- cause: TLS handshakes fail because the brokers don't accept the clients' certificate
  code: CERTIFICATE
  origin: client
  patterns:
    - 'TLS server: In state \w+ .*generated SERVER ALERT: Fatal - (Unknown CA|Bad Certificate|Certificate Expired|Unsupported Certificate)'
  fix: give these clients a valid certificate from a CA in `ssl_options.cacertfile`
  minor: true
  further_reading: RabbitMQ documentation, Troubleshooting TLS-enabled Connections
  example: 'TLS server: In state certify at ssl_handshake.erl:2098 generated SERVER ALERT: Fatal - Unknown CA'

- cause: TLS handshakes fail because clients and brokers have no version or cipher in common
  code: CLIENT-REFUSED
  origin: client
  patterns:
    - 'TLS server: In state \w+ .*generated SERVER ALERT: Fatal - (Protocol Version|Insufficient Security)'
  fix: update these clients, or allow what they support with `ssl_options.versions` and `ssl_options.ciphers` in {conf}
  minor: true
  further_reading: RabbitMQ documentation, Troubleshooting TLS-enabled Connections
  example: 'TLS server: In state hello at tls_handshake.erl:346 generated SERVER ALERT: Fatal - Protocol Version'

- cause: clients are connecting to a TLS port without TLS
  code: CLIENT-REFUSED
  origin: client
  patterns:
    - 'TLS server: In state \w+ .*generated SERVER ALERT: Fatal - Unexpected Message.*unsupported_record_type'
  fix: turn on TLS in these clients, usually with `amqps://`, or connect them to a port without it
  minor: true
  further_reading: RabbitMQ documentation, Troubleshooting TLS-enabled Connections
  example: 'TLS server: In state hello at tls_record.erl:561 generated SERVER ALERT: Fatal - Unexpected Message - {unsupported_record_type,65}'

- cause: clients are sending the PROXY protocol, which the brokers don't expect
  code: CLIENT-REFUSED
  origin: client
  patterns:
    - '\{bad_header,<<("PROXY |"\\r\\n\\r\\n|13,10,13,10,0,)'
  fix: if they come through your load balancer, turn it off there, or set `proxy_protocol = true` in {conf}
  risk: with the setting, the brokers refuse any client that connects directly
  minor: true
  further_reading: RabbitMQ documentation, Networking, "Proxy Protocol"
  example: '{bad_header,<<"PROXY TC">>}'

- cause: clients are using TLS on the non-TLS port
  code: CLIENT-REFUSED
  origin: client
  patterns:
    - TLS client detected on non-TLS
    - '\{bad_header,<<22,3,'
  fix: connect these clients to port 5671
  minor: true
  source: seen with RabbitMQ 4.2.5
  example: TLS client detected on non-TLS AMQP port. Ensure the client is connecting to the correct port.

- cause: clients are sending HTTP to the AMQP port
  code: CLIENT-REFUSED
  origin: client
  effect: harmless
  patterns:
    - HTTP GET request detected on AMQP port
    - '\{bad_header,<<"GET '
  fix: connect them to port 15672, or use a TCP probe
  minor: true
  source: seen with RabbitMQ 4.2.5
  example: HTTP GET request detected on AMQP port. Ensure the client is connecting to the correct port.

- cause: clients are logging in with the wrong username or password
  possible_causes:
    - the client has an old or mistyped password
    - the user doesn't exist on the brokers
  code: CRED-PVC
  origin: client
  name: wrong-password
  explained_by: [LOGIN-REFUSED, MISSING-USER]
  patterns:
    - '(\w+ login refused|HTTP access denied|failed to authenticate): user ''(?<user>[^'']+)'' - invalid credentials'
  run: mqctl credentials show {name}
  risk: none; never delete the volumes to change the password
  minor: true
  source: seen with RabbitMQ 4.2.5
  example: 'PLAIN login refused: user ''app'' - invalid credentials'

- cause: the broker rejected a client's username or password
  code: CLIENT-REFUSED
  patterns:
    - username or password not allowed|Authentication with RabbitMQ failed
    - ACCESS_REFUSED - Login was refused
  fix: check both in the application's settings
  run: mqctl doctor {name}
  remark: shows which user was refused and tests the profile's login
  source: seen with RabbitMQ 4.2.5
  example: ACCESS_REFUSED - Login was refused using authentication mechanism PLAIN.
