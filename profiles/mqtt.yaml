# Three brokers for MQTT clients, also over WebSockets: mqctl install mqtt
format: 1
namespace: rabbitmq-mqtt
plugins: [rabbitmq_mqtt, rabbitmq_web_mqtt]   # the Service gets their ports
configuration: |
  mqtt.allow_anonymous = false
