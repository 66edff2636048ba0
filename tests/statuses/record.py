#!/usr/bin/env python3
"""Records how the API server, and kubectl, report each kind of error.

Run it as the test cluster's administrator. It rewrites recorded.json, from which the stand-in
answers, and against which mqctl's two ways of reading an error are tested.
"""

import http.client
import json
import subprocess
import time
from pathlib import Path
from typing import Any

Json = dict[str, Any]

HERE = Path(__file__).parent
NAMESPACE = "mqctl-statuses"


def kubectl(*arguments: str, body: Json | None = None) -> subprocess.CompletedProcess[str]:
    command = ["kubectl", "--namespace", NAMESPACE, *arguments]
    return subprocess.run(command, input=json.dumps(body), capture_output=True, text=True, check=False)


def over_http(case: Json) -> Json:
    """Sends the case's object through a proxy, as mqctl does."""
    command = ["kubectl", *case.get("flags", []), "proxy", "--port=0"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as proxy:
        assert proxy.stdout
        connection = http.client.HTTPConnection(proxy.stdout.readline().split()[-1])

        body = case["object"]
        api = ("/apis/" if "/" in body["apiVersion"] else "/api/") + body["apiVersion"]
        namespace = body["metadata"].get("namespace", NAMESPACE)
        collection = f"{api}/namespaces/{namespace}/{body['kind'].lower()}s"
        member = f"{collection}/{body['metadata']['name']}"
        method, path, content_type = {
            "create": ("POST", collection, "application/json"),
            "replace": ("PUT", member, "application/json"),
            "apply": ("PATCH", member, "application/apply-patch+yaml"),
        }[case["verb"]]

        query = "?dryRun=All&fieldManager=helm"
        connection.request(method, path + query, json.dumps(body), {"Content-Type": content_type})
        status: Json = json.load(connection.getresponse())
        proxy.terminate()
    return status


def with_kubectl(case: Json) -> str:
    body = case["object"]
    flags = ["--namespace", body["metadata"].get("namespace", NAMESPACE), *case.get("flags", [])]
    if case["verb"] == "apply":
        flags += ["--server-side", "--field-manager=helm"]
    return kubectl(case["verb"], *flags, "--dry-run=server", "--validate=false", "-f", "-", body=body).stderr


def main() -> None:
    setup = json.loads((HERE / "cases.json").read_text())
    surroundings = {"apiVersion": "v1", "kind": "List", "items": setup["surroundings"]}
    try:
        kubectl("create", "-f", "-", body=surroundings).check_returncode()
        # Policies and quotas take a moment to apply.
        time.sleep(5)
        recorded = {
            name: {"status": over_http(case), "kubectl": with_kubectl(case)} for name, case in setup["cases"].items()
        }
    finally:
        kubectl("delete", "--wait=false", "-f", "-", body=surroundings)
    (HERE / "recorded.json").write_text(json.dumps(recorded, indent=2) + "\n")


if __name__ == "__main__":
    main()
