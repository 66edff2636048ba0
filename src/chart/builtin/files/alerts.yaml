# Alerting rules. templates/monitoring.yaml substitutes BROKERS, QUEUES and REPLICAS.
# The `code` label is the matching `mqctl doctor` finding.
- alert: RabbitMQBrokerDown
  expr: (count(rabbitmq_identity_info{BROKERS}) or vector(0)) < REPLICAS
  for: 10m
  labels: {severity: warning}
  annotations: {summary: "Only {{ $value }} of REPLICAS brokers are reporting metrics. Run mqctl doctor."}
- alert: RabbitMQMajorityLost
  expr: (count(rabbitmq_identity_info{BROKERS}) or vector(0)) <= REPLICAS / 2
  for: 2m
  labels: {severity: critical}
  annotations: {summary: "At least half of the brokers aren't reporting metrics. Quorum queues need a majority. Run mqctl doctor."}
- alert: RabbitMQPeerUnreachable
  expr: rabbitmq_unreachable_cluster_peers_count{BROKERS} > 0
  for: 10m
  labels: {severity: warning}
  annotations: {summary: "{{ $labels.pod }} cannot reach {{ $value }} other brokers."}
- alert: RabbitMQMemoryAlarm
  expr: rabbitmq_alarms_memory_used_watermark{BROKERS} > 0
  for: 1m
  labels: {severity: critical}
  annotations: {summary: "Memory alarm on {{ $labels.pod }}: publishers are blocked."}
- alert: RabbitMQDiskAlarm
  expr: rabbitmq_alarms_free_disk_space_watermark{BROKERS} > 0
  for: 1m
  labels: {severity: critical}
  annotations: {summary: "Disk alarm on {{ $labels.pod }}: publishers are blocked."}
- alert: RabbitMQMemoryHigh
  expr: rabbitmq_process_resident_memory_bytes{BROKERS} / rabbitmq_resident_memory_limit_bytes{BROKERS} > 0.9
  for: 10m
  labels: {severity: warning}
  annotations: {summary: "{{ $labels.pod }} is close to a memory alarm."}
- alert: RabbitMQDiskFilling
  expr: predict_linear(rabbitmq_disk_space_available_bytes{BROKERS}[6h], 86400) < rabbitmq_disk_space_available_limit_bytes{BROKERS}
  for: 1h
  labels: {severity: warning}
  annotations: {summary: "At this rate, {{ $labels.pod }} will trigger a disk alarm within a day."}
- alert: RabbitMQFileDescriptorsLow
  expr: rabbitmq_process_open_fds{BROKERS} / rabbitmq_process_max_fds{BROKERS} > 0.8
  for: 10m
  labels: {severity: warning}
  annotations: {summary: "{{ $labels.pod }} is running out of file descriptors and may soon refuse connections."}
- alert: RabbitMQMessagesDropped
  expr: sum(increase(rabbitmq_global_messages_unroutable_dropped_total{BROKERS}[5m])) > 0
  for: 1m
  labels: {severity: warning, code: UNROUTABLE}
  annotations: {summary: "Messages are being dropped because they don't match any binding."}

# Queues. A stream counts all of its messages as ready, but doesn't report ready bytes.
# A queue that shrinks without a consumer is either being polled or used as a delay queue.
- alert: RabbitMQQueueWithoutConsumer
  expr: |-
    max by (vhost, queue) (
      rabbitmq_detailed_queue_messages_ready{QUEUES} > 0
      and rabbitmq_detailed_queue_messages_ready_bytes{QUEUES}
      and rabbitmq_detailed_queue_consumers{QUEUES} == 0
      and resets(rabbitmq_detailed_queue_messages_ready{QUEUES}[10m]) == 0
    )
  for: 15m
  labels: {severity: warning, code: NO-CONSUMER}
  annotations: {summary: "Queue {{ $labels.queue }} in {{ $labels.vhost }} has {{ $value }} messages and no consumer."}
- alert: RabbitMQQueueGrowing
  expr: |-
    max by (vhost, queue) (
      rabbitmq_detailed_queue_messages_ready{QUEUES} > 1000
      and rabbitmq_detailed_queue_messages_ready_bytes{QUEUES}
      and rabbitmq_detailed_queue_consumers{QUEUES} > 0
      and min_over_time(rabbitmq_detailed_queue_messages_ready{QUEUES}[5m])
        > max_over_time(rabbitmq_detailed_queue_messages_ready{QUEUES}[5m] offset 10m)
    )
  for: 15m
  labels: {severity: warning, code: BACKLOG}
  annotations: {summary: "Consumers of queue {{ $labels.queue }} in {{ $labels.vhost }} are falling behind: {{ $value }} messages are waiting."}
# Acknowledgments are counted on the consumer's broker, not the queue's.
- alert: RabbitMQConsumerStuck
  expr: |-
    max by (vhost, queue) (rabbitmq_detailed_queue_messages_unacked{QUEUES}) > 0
    and sum by (vhost, queue) (rate(rabbitmq_detailed_queue_messages_acked_total{QUEUES}[5m])) == 0
  for: 15m
  labels: {severity: warning, code: UNACKED}
  annotations: {summary: "Consumers of queue {{ $labels.queue }} in {{ $labels.vhost }} are holding {{ $value }} messages without acknowledging any."}

# Messages.
- alert: RabbitMQRedeliveryLoop
  expr: |-
    sum(rate(rabbitmq_global_messages_redelivered_total{BROKERS}[5m]))
    > clamp_min(sum(rate(rabbitmq_global_messages_delivered_total{BROKERS}[5m])) / 10, 1)
  for: 10m
  labels: {severity: warning, code: REDELIVERY}
  annotations: {summary: "More than 10% of deliveries are redeliveries. Run mqctl doctor."}
- alert: RabbitMQMessagesDroppedAtLimit
  expr: |-
    sum(rate(rabbitmq_global_messages_dead_lettered_maxlen_total{BROKERS,dead_letter_strategy='disabled'}[5m])) > 0
    or sum(rate(rabbitmq_global_messages_dead_lettered_delivery_limit_total{BROKERS,dead_letter_strategy='disabled'}[5m])) > 0
  for: 1m
  labels: {severity: warning, code: DROPPED}
  annotations: {summary: "A queue with no dead letter exchange is dropping messages at its length or delivery limit. Run mqctl doctor."}
- alert: RabbitMQManyDeadLetters
  expr: |-
    sum(rate(rabbitmq_global_messages_dead_lettered_rejected_total{BROKERS,dead_letter_strategy!='disabled'}[5m]))
    > sum(rate(rabbitmq_global_messages_delivered_total{BROKERS}[5m])) / 10
  for: 15m
  labels: {severity: warning, code: DEAD-LETTERS}
  annotations: {summary: "More than 10% of deliveries are being rejected and dead-lettered. Run mqctl doctor."}

# Clients.
- alert: RabbitMQConnectionLeak
  expr: sum(rabbitmq_connections{BROKERS}) > clamp_min(sum(rabbitmq_connections{BROKERS} offset 15m) + 20, 100)
  for: 1h
  labels: {severity: warning, code: LEAK}
  annotations: {summary: "The connection count has been rising for an hour and is now {{ $value }}. Run mqctl doctor."}
- alert: RabbitMQChannelLeak
  expr: sum(rabbitmq_channels{BROKERS}) > clamp_min(sum(rabbitmq_channels{BROKERS} offset 15m) + 100, 500)
  for: 1h
  labels: {severity: warning, code: LEAK}
  annotations: {summary: "The channel count has been rising for an hour and is now {{ $value }}. Run mqctl doctor."}
# The closed connections counter is no use here, because it includes connections that never logged in.
- alert: RabbitMQClientChurn
  expr: |-
    sum(rate(rabbitmq_connections_opened_total{BROKERS}[5m])) > 2
    or sum(rate(rabbitmq_channels_opened_total{BROKERS}[5m])) > 20
  for: 15m
  labels: {severity: warning, code: CHURN}
  annotations: {summary: "Clients keep opening connections or channels instead of reusing them. Run mqctl doctor."}
- alert: RabbitMQLoginsRefused
  expr: sum(rate(rabbitmq_auth_attempts_failed_total{BROKERS}[10m])) > 0
  for: 15m
  labels: {severity: warning, code: LOGIN-REFUSED}
  annotations: {summary: "The brokers keep refusing logins. Run mqctl doctor."}

# Shovels and federation. Between retries, a link's status changes or disappears.
- alert: RabbitMQShovelDown
  expr: sum(max_over_time(rabbitmq_shovel_dynamic{BROKERS,status=~'starting|terminated'}[5m])) > 0
  for: 10m
  labels: {severity: warning, code: LINK-DOWN}
  annotations: {summary: "A shovel is down. Run mqctl doctor."}
- alert: RabbitMQFederationLinkDown
  expr: sum(max_over_time(rabbitmq_federation_links{BROKERS,status!='running'}[5m])) > 0
  for: 10m
  labels: {severity: warning, code: LINK-DOWN}
  annotations: {summary: "A federation link is down. Run mqctl doctor."}
