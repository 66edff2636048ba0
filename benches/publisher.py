"""A client of the release `bench`, which measures how long publishing is interrupted."""

import base64
import subprocess
import time

import pika

PERSISTENT = pika.BasicProperties(delivery_mode=2)


class Publisher:
    def __init__(self, namespace):
        self.kubectl = ["kubectl", "--namespace", namespace]
        self.password = base64.b64decode(self.field("secret/bench-mqctl-credentials", ".data.password")).decode()
        self.service = self.field("service/bench", ".spec.clusterIP")

        channel = self.connect(self.service)
        channel.queue_declare("steady", durable=True, arguments={"x-queue-type": "quorum"})
        channel.connection.close()

    def field(self, name, path):
        return subprocess.check_output([*self.kubectl, "get", name, f"--output=jsonpath={{{path}}}"], text=True)

    def connect(self, address):
        parameters = pika.ConnectionParameters(address, credentials=pika.PlainCredentials("user", self.password))
        channel = pika.BlockingConnection(parameters).channel()
        channel.confirm_delivery()
        return channel

    def longest_pause_during(self, process, on_tick=lambda: None):
        """Publishes to a quorum queue ten times a second. Returns the longest time between two confirms, in seconds."""
        channel, confirms = None, [time.monotonic()]
        while process.poll() is None:
            on_tick()
            try:
                channel = channel or self.connect(self.service)
                channel.basic_publish("", "steady", b"message", PERSISTENT)
                confirms.append(time.monotonic())
            except pika.exceptions.AMQPError:
                channel = None
            time.sleep(0.1)
        confirms.append(time.monotonic())

        if channel:
            channel.connection.close()
        if process.returncode != 0:
            raise subprocess.CalledProcessError(process.returncode, process.args)
        return max(later - earlier for earlier, later in zip(confirms, confirms[1:]))
