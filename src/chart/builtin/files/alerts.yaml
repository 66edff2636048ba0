# The alert rules. templates/monitoring.yaml replaces the words in capitals.
- alert: RabbitMQBrokerDown
  expr: (count(rabbitmq_identity_info{BROKERS}) or vector(0)) < REPLICAS
  for: 10m
  labels: {severity: warning}
  annotations: {summary: "Only {{ $value }} of REPLICAS brokers report metrics. Run mqctl doctor."}
- alert: RabbitMQMajorityLost
  expr: (count(rabbitmq_identity_info{BROKERS}) or vector(0)) <= REPLICAS / 2
  for: 2m
  labels: {severity: critical}
  annotations: {summary: "No majority of the brokers reports metrics. Quorum queues need one. Run mqctl doctor."}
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
  annotations: {summary: "At this rate, {{ $labels.pod }} has a disk alarm within a day."}
- alert: RabbitMQFileDescriptorsLow
  expr: rabbitmq_process_open_fds{BROKERS} / rabbitmq_process_max_fds{BROKERS} > 0.8
  for: 10m
  labels: {severity: warning}
  annotations: {summary: "{{ $labels.pod }} may soon refuse connections."}
- alert: RabbitMQMessagesDropped
  expr: sum(increase(rabbitmq_global_messages_unroutable_dropped_total{BROKERS}[5m])) > 0
  for: 1m
  labels: {severity: warning}
  annotations: {summary: "The brokers drop messages that match no binding."}
