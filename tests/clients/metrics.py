"""metrics.py ADDRESS NAMESPACE ENDPOINTS RULES DASHBOARD ALERT...: lets a real Prometheus scrape the pod mq-0.

Waits until every metric of the alerts and every query of the dashboard has had data, and the condition of each ALERT has held.
Prints all alerts whose condition has held. The minutes in a condition count as seconds.
"""

import json
import pathlib
import re
import socket
import subprocess
import sys
import time
import urllib.parse
import urllib.request

address, namespace, endpoints, rules, dashboard, *awaited = sys.argv[1:]
with socket.create_server(("127.0.0.1", 0)) as free:
    listen = f"127.0.0.1:{free.getsockname()[1]}"
http = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def query(expression):
    url = f"http://{listen}/api/v1/query?" + urllib.parse.urlencode({"query": expression})
    return json.load(http.open(url))["data"]["result"]


def has_scraped_twice():
    try:
        return query("min(sum_over_time(up[5m])) >= 2")
    except OSError:
        return False


def scrape_job(endpoint):
    """Returns what the Prometheus Operator makes of an endpoint of a monitor."""
    path = endpoint.get("path", "/metrics")
    return {
        "job_name": path,
        "scrape_interval": "2s",
        "metrics_path": path,
        "params": endpoint.get("params", {}),
        "static_configs": [{"targets": [address], "labels": {"namespace": namespace, "pod": "mq-0"}}],
        "metric_relabel_configs": [
            {"action": rule["action"], "source_labels": rule["sourceLabels"], "regex": rule["regex"]}
            for rule in endpoint.get("metricRelabelings", [])
        ],
    }


def holding_alerts():
    for alert in alerts:
        for series in query(re.sub(r"(\d)m(?=[\])])", r"\1s", alert["expr"])):
            yield f"{alert['alert']} {series['metric'].get('queue', '')}".strip()


alerts = json.loads(rules)["groups"][0]["rules"]
metrics = [metric for alert in alerts for metric in re.findall(r"rabbitmq_\w+\{.*?\}", alert["expr"])]
panels = [target["expr"] for panel in json.loads(dashboard)["panels"] for target in panel["targets"]]
assert metrics and panels

jobs = [scrape_job(endpoint) for endpoint in json.loads(endpoints)]
pathlib.Path("rules.json").write_text(rules)
pathlib.Path("config.json").write_text(json.dumps({"scrape_configs": jobs, "rule_files": ["rules.json"]}))
server = subprocess.Popen(
    ["prometheus", "--config.file=config.json", "--storage.tsdb.path=data", "--log.level=warn", f"--web.listen-address={listen}"]
)
try:
    while not has_scraped_twice():
        assert server.poll() is None, "Prometheus rejects the rules"
        time.sleep(0.5)

    empty, held = set(metrics + panels), set()
    deadline = time.monotonic() + 120
    while empty or not held.issuperset(awaited):
        assert time.monotonic() < deadline, f"without data: {empty}; not raised: {set(awaited) - held}"
        time.sleep(1)

        # On a busy computer, a scrape can time out. That would count as a missing broker.
        holding = set(holding_alerts())
        if query("min(min_over_time(up[6s])) == 1"):
            held |= holding
        empty = {one for one in empty if not query(one.replace("$__rate_interval", "5m"))}

    assert not query("count(rabbitmq_identity_info) > 1"), "the broker counts twice"
    print(*sorted(held), sep="\n")
finally:
    server.kill()
