"""by_hand.py MQCTL NAMESPACE PROFILE : the measurements for benches/by-hand"""

import json
import statistics
import subprocess
import sys
import time

from publisher import Publisher

MQCTL, NAMESPACE, PROFILE = sys.argv[1:]
KUBECTL = ["kubectl", "--namespace", NAMESPACE]
HELM = ["helm", "--namespace", NAMESPACE]
# Install times vary by a fifth from run to run, so they need more samples.
INSTALLS = 9
RESTARTS = 3


def mqctl(command):
    return [MQCTL, command, "--profile", PROFILE, "--yes", "--quiet"]


def run(command, stdin=None):
    return subprocess.check_output(command, input=stdin, text=True)


def seconds(command, stdin=None):
    begun = time.monotonic()
    run(command, stdin)
    return time.monotonic() - begun


def reinstall_with_helm():
    """Installs the same chart with the same values on new volumes. Creating the namespace and the Secret isn't timed."""
    values = run([*HELM, "get", "values", "bench", "--output", "json"])
    secret = json.loads(run([*KUBECTL, "get", "secret", "bench-mqctl-credentials", "--output", "json"]))
    del secret["metadata"]["resourceVersion"]

    remove_namespace()
    run(["kubectl", "create", "namespace", NAMESPACE])
    run([*KUBECTL, "create", "--filename", "-"], json.dumps(secret))
    return seconds([*HELM, "install", "bench", "src/chart/builtin", "--values", "-", "--wait"], values)


def remove_namespace():
    run(["benches/remove-namespace", NAMESPACE])


def pause_during(command):
    publisher = Publisher(NAMESPACE)
    return publisher.longest_pause_during(subprocess.Popen(command, stdout=subprocess.DEVNULL))


ROLLOUT = ["sh", "-ec", '"$@" rollout restart statefulset/bench; "$@" rollout status statefulset/bench --timeout=10m', "sh", *KUBECTL]

# The two sides take turns, so that a slow spell of the machine affects both.
samples = {"mqctl install": [], "mqctl restart": [], "helm install": [], "kubectl rollout restart": []}
for number in range(INSTALLS):
    if number > 0:
        remove_namespace()
    run(["kubectl", "create", "namespace", NAMESPACE])

    samples["mqctl install"].append(seconds(mqctl("install")))
    if number < RESTARTS:
        samples["mqctl restart"].append(pause_during(mqctl("restart")))

    samples["helm install"].append(reinstall_with_helm())
    if number < RESTARTS:
        samples["kubectl rollout restart"].append(pause_during(ROLLOUT))

for name, figures in samples.items():
    print(f"{name}:", *(f"{figure:.2f}" for figure in figures), file=sys.stderr)

print(*(f"{statistics.median(figures):.2f}" for figures in samples.values()))
