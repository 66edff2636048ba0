"""backup.py MQCTL NAMESPACE FOLDER : the measurements of benches/backup"""

import base64
import json
import os
import pathlib
import re
import subprocess
import sys
import time

import pika

MQCTL, NAMESPACE, FOLDER = sys.argv[1:]
KUBECTL = ["kubectl", "--namespace", NAMESPACE]
PERSISTENT = pika.BasicProperties(delivery_mode=2)


def field(name, path):
    return subprocess.check_output([*KUBECTL, "get", name, f"--output=jsonpath={{{path}}}"], text=True)


PASSWORD = base64.b64decode(field("secret/bench-mqctl-credentials", ".data.password")).decode()
SERVICE = field("service/bench", ".spec.clusterIP")


def connect(address):
    parameters = pika.ConnectionParameters(address, credentials=pika.PlainCredentials("user", PASSWORD))
    channel = pika.BlockingConnection(parameters).channel()
    channel.confirm_delivery()
    return channel


def fill():
    channel = connect(field("pod/bench-0", ".status.podIP"))
    channel.queue_declare("steady", durable=True, arguments={"x-queue-type": "quorum"})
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


def publish_during(process):
    """Returns the peak memory of the process, and the longest time between two confirms."""
    channel, memory, confirms = None, 0, [time.monotonic()]
    while process.poll() is None:
        memory = max(memory, peak_mebibytes(process))
        try:
            channel = channel or connect(SERVICE)
            channel.basic_publish("", "steady", b"message", PERSISTENT)
            confirms.append(time.monotonic())
        except pika.exceptions.AMQPError:
            channel = None
        time.sleep(0.1)

    confirms.append(time.monotonic())
    return memory, max(later - earlier for earlier, later in zip(confirms, confirms[1:]))


fill()
bare = time_bare_tar()

command = [MQCTL, "backup", "create", "--profile", f"{FOLDER}/bench.yaml", "--yes", "--output", "json"]
backup = subprocess.Popen(command, stdout=subprocess.PIPE)
memory, pause = publish_during(backup)
if backup.returncode != 0:
    sys.exit("the backup has failed")

copy = next(step["seconds"] for step in json.load(backup.stdout)["done"] if step["title"].startswith("bench-0 copied"))
print(f"{copy} {bare:.1f} {memory:.0f} {pause:.1f}")
