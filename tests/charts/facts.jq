# Turns the objects that a chart renders into one line per fact, for `compare`. Scripts are reduced to the calls that
# they make, so that a look-alike can match its original without sharing any text with it.

def kind($kind): .[] | select(.kind == $kind);

. as $objects
| first(kind("StatefulSet")).spec as $set
| $set.template.spec as $pod
| $pod.containers[0] as $broker

| def config_map($name): $objects | kind("ConfigMap") | select(.metadata.name == $name) | .data // {};

def secret($name):
  $objects | kind("Secret") | select(.metadata.name == $name) | (.data // {} | map_values(@base64d)) + .stringData;

# The pod's volumes, with each source of a projected volume as a volume of its own.
def volumes: $pod.volumes[] | {name} + (.projected.sources[]? // .);

def files: volumes | config_map(.configMap.name // empty), secret(.secret | .secretName // .name // empty);

def file($name): first(files[$name] // empty) // "";

def without_comments: split("\n") | map(select(test("^\\s*(#|$)") | not));

def variable:
  (.valueFrom.secretKeyRef // empty | "from Secret \(.name), key \(.key)")
  // (.valueFrom.configMapKeyRef // empty | "= \(config_map(.name)[.key])")
  // (.valueFrom // empty | "from \(.fieldRef.fieldPath // .resourceFieldRef.resource)")
  // "= \(.value // "")";

def environment:
  (.env[]? | "variable \(.name) \(variable)"),
  (config_map(.envFrom[]?.configMapRef.name // empty) | to_entries[] | "variable \(.key) = \(.value)"),
  (.envFrom[]?.secretRef // empty | "variables from Secret \(.name)");

def settings: file("rabbitmq.conf") | without_comments[] | "setting " + (sub("^\\s+"; "") | sub("\\s*=\\s*"; " = "));

def plugins: file("enabled_plugins") | scan("\\w+") | "plugin \(.)";

def mount:
  . as $mount
  | (first(volumes | select(.name == $mount.name) | del(.name) | keys[0]) // "volumeClaimTemplate") as $type
  | "mount \(.mountPath | rtrimstr("/")) from \($type)"
    + if $type == "configMap" or $type == "secret" then
        # These are always read-only, but only a whole directory receives updates.
        if .subPath then ", never updated" else "" end
      elif .readOnly then ", read-only"
      else "" end;

def mounts: (.volumeMounts[]? | mount), (select(.securityContext.readOnlyRootFilesystem) | "mount / read-only");

# Appends the mounted scripts that a command runs, and the ones that they run.
def with_scripts($scripts):
  . as $text
  | ($scripts | map(select(.key as $name | $text | contains($name)))) as $called
  | if $called == [] then . else [., $called[].value] | join("\n") | with_scripts($scripts - $called) end;

def calls:
  join(" ") | with_scripts([files | to_entries[]]) | without_comments | join("\n")
  | (scan("rabbitmq(?:ctl|-diagnostics|-queues|-upgrade)(?: -\\S+)* (\\w+)") | "runs \(.[0])"),
    (scan("/opt/bitnami/scripts/\\S+\\.sh(?: -t \"?[0-9]+)?") | "runs \(sub("\""; ""))"),
    (scan("(?:sleep|timeout) [0-9]+") | "runs \(.)"),
    (scan("/api/[\\w/-]+") | "requests \(.)"),
    (scan("127\\.0\\.0\\.1[:/]([0-9]+)") | "connects to port \(.[0])"),
    (scan("\\$\\{?(RABBITMQ_\\w*PASS\\w*)") | "logs in with \(.[0])");

def action:
  (.exec.command // empty | "is a command", calls),
  (.httpGet // empty | "requests \(.path)"),
  (.httpGet // .tcpSocket // empty | "connects to port \(.port)");

def timing:
  {initialDelaySeconds: 0, periodSeconds: 10, timeoutSeconds: 1, successThreshold: 1, failureThreshold: 3} + .
  | del(.exec, .httpGet, .tcpSocket) | to_entries[] | "\(.key) = \(.value)";

def probes: ("startupProbe", "livenessProbe", "readinessProbe") as $name | .[$name] // empty | "\($name) \(action, timing)";

def hooks: .lifecycle // {} | to_entries[] | "\(.key) \(.value | action)";

def pod_management:
  "terminationGracePeriodSeconds = \($pod.terminationGracePeriodSeconds // 30)",
  "podManagementPolicy = \($set.podManagementPolicy // "OrderedReady")",
  "updateStrategy = \($set.updateStrategy.type // "RollingUpdate")",
  "partition = \($set.updateStrategy.rollingUpdate.partition // 0)",
  "minReadySeconds = \($set.minReadySeconds // 0)",
  "replicas = \($set.replicas)",
  # A checksum decides whether a change restarts the pods.
  ($set.template.metadata.annotations // {} | keys[] | "pod annotation \(.)");

def permissions:
  [kind("ServiceAccount") | select(.metadata.name == $pod.serviceAccountName)][0] as $account
  | [$pod, $account | .automountServiceAccountToken | values] as $choices
  | "automountServiceAccountToken = \($choices[0] != false)",
    ((kind("RoleBinding") | select(any(.subjects[]; .name == $pod.serviceAccountName)).roleRef.name) as $role
      | kind("Role") | select(.metadata.name == $role).rules[] | "permission to \(.verbs[]) \(.resources[])");

def services:
  kind("Service") | "Service \(.metadata.name) " + (.spec
    | "type = \(.type // "ClusterIP")",
      "headless = \(.clusterIP == "None")",
      "publishNotReadyAddresses = \(.publishNotReadyAddresses // false)",
      (.ports[] | "port \(.name) = \(.port), to \(.targetPort // .port)"));

($broker | environment, mounts, probes, hooks),
($pod.initContainers[]? | "init container \(.name): \(environment, mounts)"),
"enableServiceLinks = \($pod.enableServiceLinks != false)",
settings, plugins, pod_management, permissions, services
