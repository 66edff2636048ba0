"""backup.py MQCTL NAMESPACE FOLDER : the measurements of benches/backup"""

import json
import os
import pathlib
import re
import subprocess
import sys
import time

from publisher import PERSISTENT, Publisher

MQCTL, NAMESPACE, FOLDER = sys.argv[1:]
KUBECTL = ["kubectl", "--namespace", NAMESPACE]
publisher = Publisher(NAMESPACE)


def fill():
    channel = publisher.connect(publisher.field("pod/bench-0", ".status.podIP"))
    channel.queue_declare("large", durable=True, arguments={"x-queue-type": "classic", "x-queue-leader-locator": "client-local"})
    for _ in range(1000):
        channel.basic_publish("", "large", os.urandom(1_000_000), PERSISTENT)
    channel.connection.close()


def time_bare_tar():
    os.sync()
    begun = time.monotonic()
    with open(f"{FOLDER}/bare.tar", "wb") as file:
        tar = ["tar", "-C", "/var/lib/rabbitmq", "-cf", "-", "mnesia"]
        subprocess.run([*KUBECTL, "exec", "bench-0", "--container", "rabbitmq", "--", *tar], stdout=file, check=True)
        os.fsync(file)
    return time.monotonic() - begun


def peak_mebibytes(process):
    """Without its children, which GNU time would include."""
    peak = re.search(r"VmHWM:\s*(\d+)", pathlib.Path(f"/proc/{process.pid}/status").read_text())
    return int(peak[1]) / 1024 if peak else 0


fill()
bare = time_bare_tar()

command = [MQCTL, "backup", "create", "--profile", f"{FOLDER}/bench.yaml", "--yes", "--output", "json"]
backup = subprocess.Popen(command, stdout=subprocess.PIPE)
peaks = []
pause = publisher.longest_pause_during(backup, on_tick=lambda: peaks.append(peak_mebibytes(backup)))

copy = next(step["seconds"] for step in json.load(backup.stdout)["done"] if step["title"].startswith("Copied bench-0"))
print(f"{copy} {bare:.1f} {max(peaks):.0f} {pause:.1f}")
