apiVersion: v2
name: mqctl-rabbitmq
version: 1.1.0
# The version of the default image; any official image from 3.10 to 4.3 runs.
appVersion: "4.3.6"
kubeVersion: ">=1.25.0-0"
type: application
description: A RabbitMQ cluster on the official image, made to be recovered. mqctl's built-in chart.
keywords: [rabbitmq, amqp, mqctl]
