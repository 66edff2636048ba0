"""metrics.py ADDRESS NAMESPACE RULES DASHBOARD: lets a real Prometheus scrape the pod mq-0.

Every metric of the alerts and every query of the dashboard must have data. Prints the alerts whose condition holds.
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

address, namespace, rules, dashboard = sys.argv[1:]
with socket.create_server(("127.0.0.1", 0)) as free:
    listen = f"127.0.0.1:{free.getsockname()[1]}"
http = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def query(expression):
    url = f"http://{listen}/api/v1/query?" + urllib.parse.urlencode({"query": expression})
    return json.load(http.open(url))["data"]["result"]


def has_scraped_twice():
    try:
        return query("sum_over_time(up[5m]) >= 2")
    except OSError:
        return False


# The Prometheus Operator adds these two labels.
target = {"targets": [address], "labels": {"namespace": namespace, "pod": "mq-0"}}
job = {"job_name": "mq", "scrape_interval": "3s", "static_configs": [target]}
pathlib.Path("rules.json").write_text(rules)
pathlib.Path("config.json").write_text(json.dumps({"scrape_configs": [job], "rule_files": ["rules.json"]}))
server = subprocess.Popen(
    ["prometheus", "--config.file=config.json", "--storage.tsdb.path=data", "--log.level=warn", f"--web.listen-address={listen}"]
)
try:
    while not has_scraped_twice():
        assert server.poll() is None, "Prometheus rejects the rules"
        time.sleep(0.5)
    metrics = re.findall(r"rabbitmq_\w+\{.*?\}", rules)
    panels = [target["expr"] for panel in json.loads(dashboard)["panels"] for target in panel["targets"]]
    empty = [one for one in metrics + panels if not query(one.replace("$__rate_interval", "5m"))]
    assert metrics and panels and not empty, empty
    for rule in json.loads(rules)["groups"][0]["rules"]:
        if query(rule["expr"]):
            print(rule["alert"])
finally:
    server.kill()
