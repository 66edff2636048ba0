# Nothing here is called as in a chart that mqctl knows: a profile has to describe it.
name: ""
nodes: 1
image: rabbitmq:4.0.5-management
disk: {class: "", size: 8Gi}
login: {name: guest, secret: "", password: "", cookie: ""}
pods: {policy: OrderedReady}
recovery: {force: false}
configuration: ""
env: {}
resources: {}
# What the probe asks: "node" whether it has booted, "login" the management API, with the password.
asks: node
readinessProbe: {initialDelaySeconds: 10, periodSeconds: 10, timeoutSeconds: 20, failureThreshold: 3}
