# Dashboard panels, with one query per legend entry. templates/monitoring.yaml converts them to Grafana JSON.
- title: Brokers and alarms
  queries:
    brokers: count(rabbitmq_identity_info{BROKERS})
    memory alarms: sum(rabbitmq_alarms_memory_used_watermark{BROKERS})
    disk alarms: sum(rabbitmq_alarms_free_disk_space_watermark{BROKERS})
- title: Memory use (% of alarm threshold)
  unit: percentunit
  queries:
    "{{pod}}": rabbitmq_process_resident_memory_bytes{BROKERS} / rabbitmq_resident_memory_limit_bytes{BROKERS}
- title: Disk space left before alarm
  unit: bytes
  queries:
    "{{pod}}": rabbitmq_disk_space_available_bytes{BROKERS} - rabbitmq_disk_space_available_limit_bytes{BROKERS}
- title: Messages in queues
  queries:
    ready: sum(rabbitmq_queue_messages_ready{BROKERS})
    unacknowledged: sum(rabbitmq_queue_messages_unacked{BROKERS})
- title: Incoming messages per second
  queries:
    received: sum(rate(rabbitmq_global_messages_received_total{BROKERS}[$__rate_interval]))
    confirmed: sum(rate(rabbitmq_global_messages_confirmed_total{BROKERS}[$__rate_interval]))
    dropped: sum(rate(rabbitmq_global_messages_unroutable_dropped_total{BROKERS}[$__rate_interval]))
- title: Outgoing messages per second
  queries:
    delivered: sum(rate(rabbitmq_global_messages_delivered_total{BROKERS}[$__rate_interval]))
    acknowledged: sum(rate(rabbitmq_global_messages_acknowledged_total{BROKERS}[$__rate_interval]))
    redelivered: sum(rate(rabbitmq_global_messages_redelivered_total{BROKERS}[$__rate_interval]))
- title: Clients
  queries:
    connections: sum(rabbitmq_connections{BROKERS})
    channels: sum(rabbitmq_channels{BROKERS})
    consumers: sum(rabbitmq_consumers{BROKERS})
- title: New objects per second
  queries:
    connections: sum(rate(rabbitmq_connections_opened_total{BROKERS}[$__rate_interval]))
    channels: sum(rate(rabbitmq_channels_opened_total{BROKERS}[$__rate_interval]))
    queues: sum(rate(rabbitmq_queues_created_total{BROKERS}[$__rate_interval]))
- title: Queues
  queries:
    "{{pod}}": rabbitmq_queues{BROKERS}
