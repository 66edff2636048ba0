# These files replace or add to those of the built-in chart. `src/chart/embedded.rs` names the ones that are left out.
apiVersion: v2
name: mqctl-rabbitmqcluster
version: 1.1.0
appVersion: "4.3.6"
kubeVersion: ">=1.25.0-0"
type: application
description: A RabbitmqCluster for the RabbitMQ Cluster Operator, with the values of mqctl's built-in chart.
keywords: [rabbitmq, amqp, mqctl]
