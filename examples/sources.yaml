# Reads the password from a CI variable, and the Erlang cookie from a command that queries a secret store.
# By default, mqctl generates both and saves them in NAME.secrets.yaml next to the profile.
format: 1
release: prodmq
namespace: rabbitmq
context: prod-eu1        # refuse to run against any other kube context
protected: true          # to destroy data, you must type the release name in a terminal; no flag skips this
image:
  repository: rabbitmq   # the official image, or your mirror of it
  tag: 4.0.5-management
storage:
  class: fast-ssd
  size: 20Gi
credentials:
  username: shop         # the initial RabbitMQ user
  password:
    env: RABBITMQ_PASSWORD          # or `file: PATH`, or `secret: {name: NAME, key: KEY}`
  erlangCookie:
    command: [sops, --decrypt, --extract, '["cookie"]', prodmq.enc.yaml]   # its output is the secret
timeouts:
  install: 5m
  boot: 15m
