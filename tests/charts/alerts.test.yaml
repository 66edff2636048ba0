# For `promtool test rules`; tests/charts/alerts runs it. A series has one value a minute: `5+2x90` starts at 5 and adds 2 ninety times.
# Each case lists all alerts about applications that have fired at any time.
rule_files: [rules.json]
tests:
  - name: a busy, sound system, with a burst, a rollout and a mistyped password
    interval: 1m
    input_series:
      - series: rabbitmq_detailed_queue_messages_ready{namespace="shop",pod="mq-0",vhost="/",queue="orders"}
        values: 2000x20 2000+9000x5 47000-1500x30 2000x32
      - series: rabbitmq_detailed_queue_messages_ready_bytes{namespace="shop",pod="mq-0",vhost="/",queue="orders"}
        values: 1x90
      - series: rabbitmq_detailed_queue_consumers{namespace="shop",pod="mq-0",vhost="/",queue="orders"}
        values: 8x70 0x3 8x15
      - series: rabbitmq_detailed_queue_messages_unacked{namespace="shop",pod="mq-0",vhost="/",queue="orders"}
        values: 800x90
      - series: rabbitmq_detailed_queue_messages_acked_total{namespace="shop",pod="mq-0",vhost="/",queue="orders"}
        values: 0x90
      - series: rabbitmq_detailed_queue_messages_acked_total{namespace="shop",pod="mq-1",vhost="/",queue="orders"}
        values: 0+60000x90
      - series: rabbitmq_global_messages_delivered_total{namespace="shop",pod="mq-0"}
        values: 0+60000x90
      - series: rabbitmq_global_messages_redelivered_total{namespace="shop",pod="mq-0"}
        values: 0+600x90
      - series: rabbitmq_global_messages_dead_lettered_rejected_total{namespace="shop",pod="mq-0",dead_letter_strategy="at_most_once"}
        values: 0+60x90
      - series: rabbitmq_global_messages_dead_lettered_maxlen_total{namespace="shop",pod="mq-0",dead_letter_strategy="at_most_once"}
        values: 0+60x90
      - series: rabbitmq_global_messages_dead_lettered_maxlen_total{namespace="shop",pod="mq-0",dead_letter_strategy="disabled"}
        values: 7x90
      - series: rabbitmq_connections{namespace="shop",pod="mq-0"}
        values: 500x20 900x69
      - series: rabbitmq_channels{namespace="shop",pod="mq-0"}
        values: 2000x20 3600x69
      - series: rabbitmq_connections_opened_total{namespace="shop",pod="mq-0"}
        values: 0+10x20 5000+10x69
      - series: rabbitmq_auth_attempts_failed_total{namespace="shop",pod="mq-0"}
        values: 0x20 3x69
      - series: rabbitmq_shovel_dynamic{namespace="shop",pod="mq-0",status="running"}
        values: 1x90
      - series: rabbitmq_shovel_dynamic{namespace="shop",pod="mq-0",status="starting"}
        values: 1 1 stale
      - series: rabbitmq_federation_links{namespace="shop",pod="mq-0",status="running"}
        values: 1x90
    promql_expr_test:
      - expr: &fired group by (alertname, code, queue) (count_over_time(ALERTS{alertstate="firing",code!=""}[2h]))
        eval_time: 90m
        exp_samples: []

  - name: a stream at rest, and one that is written and read
    interval: 1m
    input_series:
      - series: rabbitmq_detailed_queue_messages_ready{namespace="shop",pod="mq-0",vhost="/",queue="resting"}
        values: 50000x90
      - series: rabbitmq_detailed_queue_consumers{namespace="shop",pod="mq-0",vhost="/",queue="resting"}
        values: 0x90
      - series: rabbitmq_detailed_queue_messages_ready{namespace="shop",pod="mq-0",vhost="/",queue="events"}
        values: 50000+1000x90
      - series: rabbitmq_detailed_queue_consumers{namespace="shop",pod="mq-0",vhost="/",queue="events"}
        values: 1x90
    promql_expr_test:
      - expr: *fired
        eval_time: 90m
        exp_samples: []

  - name: queues that are empty, polled, ignored, or of another release
    interval: 1m
    input_series:
      - series: rabbitmq_detailed_queue_messages_ready{namespace="shop",pod="mq-0",vhost="/",queue="empty"}
        values: 0x90
      - series: rabbitmq_detailed_queue_messages_ready_bytes{namespace="shop",pod="mq-0",vhost="/",queue="empty"}
        values: 1x90
      - series: rabbitmq_detailed_queue_consumers{namespace="shop",pod="mq-0",vhost="/",queue="empty"}
        values: 0x90
      - series: rabbitmq_detailed_queue_messages_ready{namespace="shop",pod="mq-0",vhost="/",queue="polled"}
        values: 500-5x90
      - series: rabbitmq_detailed_queue_messages_ready_bytes{namespace="shop",pod="mq-0",vhost="/",queue="polled"}
        values: 1x90
      - series: rabbitmq_detailed_queue_consumers{namespace="shop",pod="mq-0",vhost="/",queue="polled"}
        values: 0x90
      - series: rabbitmq_detailed_queue_messages_ready{namespace="shop",pod="mq-0",vhost="/",queue="parked.mail"}
        values: 5x90
      - series: rabbitmq_detailed_queue_messages_ready_bytes{namespace="shop",pod="mq-0",vhost="/",queue="parked.mail"}
        values: 1x90
      - series: rabbitmq_detailed_queue_consumers{namespace="shop",pod="mq-0",vhost="/",queue="parked.mail"}
        values: 0x90
      - series: rabbitmq_detailed_queue_messages_ready{namespace="shop",pod="mq-next-0",vhost="/",queue="orders"}
        values: 5x90
      - series: rabbitmq_detailed_queue_messages_ready_bytes{namespace="shop",pod="mq-next-0",vhost="/",queue="orders"}
        values: 1x90
      - series: rabbitmq_detailed_queue_consumers{namespace="shop",pod="mq-next-0",vhost="/",queue="orders"}
        values: 0x90
    promql_expr_test:
      - expr: *fired
        eval_time: 90m
        exp_samples: []

  - name: no consumer
    interval: 1m
    input_series:
      - series: rabbitmq_detailed_queue_messages_ready{namespace="shop",pod="mq-0",vhost="/",queue="orders"}
        values: 0+100x90
      - series: rabbitmq_detailed_queue_messages_ready_bytes{namespace="shop",pod="mq-0",vhost="/",queue="orders"}
        values: 0x90
      - series: rabbitmq_detailed_queue_consumers{namespace="shop",pod="mq-0",vhost="/",queue="orders"}
        values: 0x90
    promql_expr_test:
      - expr: *fired
        eval_time: 90m
        exp_samples:
          - {labels: '{alertname="RabbitMQQueueWithoutConsumer",code="NO-CONSUMER",queue="orders"}', value: 1}
    alert_rule_test:
      - alertname: RabbitMQQueueWithoutConsumer
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, code: NO-CONSUMER, namespace: shop, rabbitmq: mq, vhost: /, queue: orders}
            exp_annotations: {summary: Queue orders in / has 1600 messages and no consumer.}

  - name: slow consumers
    interval: 1m
    input_series:
      - series: rabbitmq_detailed_queue_messages_ready{namespace="shop",pod="mq-0",vhost="/",queue="orders"}
        values: 0+100x90
      - series: rabbitmq_detailed_queue_messages_ready_bytes{namespace="shop",pod="mq-0",vhost="/",queue="orders"}
        values: 1x90
      - series: rabbitmq_detailed_queue_consumers{namespace="shop",pod="mq-0",vhost="/",queue="orders"}
        values: 2x90
    promql_expr_test:
      - expr: *fired
        eval_time: 90m
        exp_samples:
          - {labels: '{alertname="RabbitMQQueueGrowing",code="BACKLOG",queue="orders"}', value: 1}

  - name: a consumer on another broker hangs
    interval: 1m
    input_series:
      - series: rabbitmq_detailed_queue_messages_unacked{namespace="shop",pod="mq-0",vhost="/",queue="orders"}
        values: 20x90
      - series: rabbitmq_detailed_queue_messages_acked_total{namespace="shop",pod="mq-1",vhost="/",queue="orders"}
        values: 0+100x30 3000x59
    promql_expr_test:
      - expr: *fired
        eval_time: 90m
        exp_samples:
          - {labels: '{alertname="RabbitMQConsumerStuck",code="UNACKED",queue="orders"}', value: 1}

  - name: a message loops
    interval: 1m
    input_series:
      - series: rabbitmq_global_messages_delivered_total{namespace="shop",pod="mq-0"}
        values: 0+9000x90
      - series: rabbitmq_global_messages_redelivered_total{namespace="shop",pod="mq-0"}
        values: 0+3000x90
    promql_expr_test:
      - expr: *fired
        eval_time: 90m
        exp_samples:
          - {labels: '{alertname="RabbitMQRedeliveryLoop",code="REDELIVERY"}', value: 1}

  - name: a length limit
    interval: 1m
    input_series:
      - series: rabbitmq_global_messages_dead_lettered_maxlen_total{namespace="shop",pod="mq-0",dead_letter_strategy="disabled"}
        values: 0x9 1x80
    promql_expr_test:
      - expr: *fired
        eval_time: 90m
        exp_samples:
          - {labels: '{alertname="RabbitMQMessagesDroppedAtLimit",code="DROPPED"}', value: 1}

  - name: a delivery limit
    interval: 1m
    input_series:
      - series: rabbitmq_global_messages_dead_lettered_delivery_limit_total{namespace="shop",pod="mq-0",dead_letter_strategy="disabled"}
        values: 0x9 1x80
    promql_expr_test:
      - expr: *fired
        eval_time: 90m
        exp_samples:
          - {labels: '{alertname="RabbitMQMessagesDroppedAtLimit",code="DROPPED"}', value: 1}

  - name: no binding
    interval: 1m
    input_series:
      - series: rabbitmq_global_messages_unroutable_dropped_total{namespace="shop",pod="mq-0"}
        values: 0x9 1x80
    promql_expr_test:
      - expr: *fired
        eval_time: 90m
        exp_samples:
          - {labels: '{alertname="RabbitMQMessagesDropped",code="UNROUTABLE"}', value: 1}

  - name: dead letters
    interval: 1m
    input_series:
      - series: rabbitmq_global_messages_delivered_total{namespace="shop",pod="mq-0"}
        values: 0+100x90
      - series: rabbitmq_global_messages_dead_lettered_rejected_total{namespace="shop",pod="mq-0",dead_letter_strategy="at_most_once"}
        values: 0+30x90
    promql_expr_test:
      - expr: *fired
        eval_time: 90m
        exp_samples:
          - {labels: '{alertname="RabbitMQManyDeadLetters",code="DEAD-LETTERS"}', value: 1}

  - name: leaks
    interval: 1m
    input_series:
      - series: rabbitmq_connections{namespace="shop",pod="mq-0"}
        values: 90+3x90
      - series: rabbitmq_channels{namespace="shop",pod="mq-0"}
        values: 400+15x90
    promql_expr_test:
      - expr: *fired
        eval_time: 90m
        exp_samples:
          - {labels: '{alertname="RabbitMQConnectionLeak",code="LEAK"}', value: 1}
          - {labels: '{alertname="RabbitMQChannelLeak",code="LEAK"}', value: 1}

  - name: a connection for each message
    interval: 1m
    input_series:
      - series: rabbitmq_connections_opened_total{namespace="shop",pod="mq-0"}
        values: 0+300x90
    promql_expr_test:
      - expr: *fired
        eval_time: 90m
        exp_samples:
          - {labels: '{alertname="RabbitMQClientChurn",code="CHURN"}', value: 1}

  - name: a channel for each message
    interval: 1m
    input_series:
      - series: rabbitmq_channels_opened_total{namespace="shop",pod="mq-0"}
        values: 0+3000x90
    promql_expr_test:
      - expr: *fired
        eval_time: 90m
        exp_samples:
          - {labels: '{alertname="RabbitMQClientChurn",code="CHURN"}', value: 1}

  - name: a pod with a wrong password restarts every five minutes
    interval: 1m
    input_series:
      - series: rabbitmq_auth_attempts_failed_total{namespace="shop",pod="mq-0"}
        values: 0x4 1x4 2x4 3x4 4x4
    promql_expr_test:
      - expr: *fired
        eval_time: 90m
        exp_samples:
          - {labels: '{alertname="RabbitMQLoginsRefused",code="LOGIN-REFUSED"}', value: 1}

  - name: links that cannot connect
    interval: 1m
    input_series:
      - series: rabbitmq_shovel_dynamic{namespace="shop",pod="mq-0",status="terminated"}
        values: 1x4 stale 1x4 stale 1x4 stale
      - series: rabbitmq_federation_links{namespace="shop",pod="mq-0",status="error"}
        values: 1x90
    promql_expr_test:
      - expr: *fired
        eval_time: 90m
        exp_samples:
          - {labels: '{alertname="RabbitMQShovelDown",code="LINK-DOWN"}', value: 1}
          - {labels: '{alertname="RabbitMQFederationLinkDown",code="LINK-DOWN"}', value: 1}
