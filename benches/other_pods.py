"""other_pods.py COUNT

Prints pods that each have an application and a proxy. No scheduler picks them up.
"""

import json
import sys


def container(name):
    return {
        "name": name,
        "image": "shop/app:1.2.3",
        "env": [{"name": f"SETTING_NUMBER_{n}", "value": f"some-ordinary-value-{n}"} for n in range(15)],
        "ports": [{"name": name, "containerPort": 8080}],
        "resources": {"requests": {"cpu": "100m", "memory": "128Mi"}, "limits": {"memory": "256Mi"}},
        "readinessProbe": {"httpGet": {"path": "/ready", "port": 8080}},
        "livenessProbe": {"httpGet": {"path": "/live", "port": 8080}},
        "volumeMounts": [{"name": f"v{n}", "mountPath": f"/etc/app/{n}"} for n in range(4)],
    }


for number in range(int(sys.argv[1])):
    spec = {
        "schedulerName": "none",
        "containers": [container("app"), container("proxy")],
        "volumes": [{"name": f"v{n}", "configMap": {"name": f"c{n}"}} for n in range(4)],
    }
    print(json.dumps({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": f"app-{number}"}, "spec": spec}))
