# Three brokers for MQTT clients, including WebSockets: mqctl install mqtt
format: 1
namespace: rabbitmq-mqtt
plugins: [rabbitmq_mqtt, rabbitmq_web_mqtt]   # ports are added to the Service
configuration: |
  mqtt.allow_anonymous = false
