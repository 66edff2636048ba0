"""Does what older applications do, prints what the broker makes of each scenario, and then stays connected.

A scenario is named HABIT.VARIANT, and has a user, a queue and a policy of that name. HOST and PASSWORD lead to the
administrator of the test's own broker.
"""

import base64
import json
import os
import signal
import sys
import time
import urllib.request

import pika
import proton
from proton.utils import BlockingConnection

HOST = os.environ["HOST"]
QUORUM = {"x-queue-type": "quorum", "x-delivery-limit": 100}
STREAM = {"x-queue-type": "stream"}

connections = []
amqp10_connections = []
receivers = []


def put(path, body):
    login = base64.b64encode(f"user:{os.environ['PASSWORD']}".encode()).decode()
    headers = {"Authorization": f"Basic {login}", "Content-Type": "application/json"}
    urllib.request.urlopen(urllib.request.Request(f"http://{HOST}:15672/api/{path}", json.dumps(body).encode(), headers, method="PUT"))


def declare(name, arguments=None, options="", **properties):
    connections.append(pika.BlockingConnection(pika.URLParameters(f"amqp://{name}:secret@{HOST}/%2F?heartbeat=0{options}")))
    channel = connections[-1].channel()
    channel.confirm_delivery()
    channel.queue_declare(name, arguments=arguments, **{"durable": True, **properties})
    return channel


def publisher(arguments=None, size=1, **properties):
    return lambda name: declare(name, arguments, **properties).basic_publish("", name, b"x" * size)


def consumer(arguments=None, consumer_arguments=None, **properties):
    def scenario(name):
        channel = declare(name, arguments, **properties)
        channel.basic_qos(prefetch_count=5)
        channel.basic_consume(name, lambda *_: None, arguments=consumer_arguments)

    return scenario


def policy(definition):
    def scenario(name):
        put(f"policies/%2F/{name}", {"pattern": f"^{name}$", "apply-to": "queues", "definition": definition})
        consumer()(name)

    return scenario


def amqp10(address):
    def scenario(name):
        declare(name)
        amqp10_connections.append(BlockingConnection(f"amqp://{name}:secret@{HOST}", timeout=20))
        receivers.append(amqp10_connections[-1].create_receiver(address + name, credit=1))

    return scenario


def rejecting(arguments):
    def scenario(name):
        channel = declare(name, arguments)
        channel.basic_publish("", name, b"again")
        for _ in range(30):
            time.sleep(0.05)
            delivery = channel.basic_get(name)[0] or time.sleep(2) or channel.basic_get(name)[0]
            if not delivery:
                return "changed"
            channel.basic_reject(delivery.delivery_tag)

    return scenario


def global_prefetch(name):
    channel = declare(name)
    for _ in range(10):
        channel.basic_publish("", name, b"x")

    received = []
    channel.basic_qos(prefetch_count=2, global_qos=True)
    for _ in range(2):
        channel.basic_consume(name, lambda *_: received.append(1))
    channel.connection.sleep(2)
    return "changed" if len(received) > 2 else None


SCENARIOS = {
    "mirroring.policy": policy({"ha-mode": "all"}),
    "largeMessages.publisher": publisher(size=17 << 20),
    "unlimitedRedelivery.quorum": rejecting({"x-queue-type": "quorum"}),
    "smallFrames.consumer": consumer(options="&frame_max=4096"),
    "transientQueue.plain": publisher(durable=False),
    "transientQueue.autoDelete": consumer(durable=False, auto_delete=True),
    "masterLocator.queue": publisher({"x-queue-master-locator": "min-masters"}),
    "masterLocator.exclusive": consumer({"x-queue-master-locator": "client-local"}, durable=False, exclusive=True),
    "masterLocator.policy": policy({"queue-master-locator": "min-masters"}),
    "queueVersionOne.queue": publisher({"x-queue-version": 1}),
    "oldAmqpAddress.receiver": amqp10("/amq/queue/"),
    "globalPrefetch.consumer": global_prefetch,
    "streamFilterSize.classic": publisher({"x-stream-filter-size-bytes": 32}),
    "consumerTimeout.classic": publisher({"x-consumer-timeout": 7200000}),
    "consumerTimeout.stream": publisher(STREAM | {"x-consumer-timeout": 7200000}),
    "consumerTimeout.consumer": consumer(consumer_arguments={"x-consumer-timeout": 7200000}),
    # These resemble a habit, or release notes and public reports suspect them.
    "harmless.lazy": publisher({"x-queue-mode": "lazy"}),
    "harmless.lazyPolicy": policy({"queue-mode": "lazy"}),
    "harmless.versionTwo": publisher({"x-queue-version": 2}),
    "harmless.versionPolicy": policy({"queue-version": 1}),
    "harmless.haArgument": publisher({"x-ha-policy": "all"}),
    "harmless.priorities": publisher({"x-max-priority": 255}),
    "harmless.exclusive": consumer(durable=False, exclusive=True),
    "harmless.autoDelete": consumer(auto_delete=True),
    "harmless.frames": consumer(options="&frame_max=8192"),
    "harmless.message": publisher(size=15 << 20),
    "harmless.quorumTimeout": consumer(QUORUM | {"x-consumer-timeout": 7200000}, {"x-consumer-timeout": 7200000}),
    "harmless.quorumInMemory": publisher(QUORUM | {"x-max-in-memory-length": 0}),
    "harmless.deliveryLimit": rejecting(QUORUM),
    "harmless.failover": consumer(consumer_arguments={"x-cancel-on-ha-failover": True}),
    "harmless.newAddress": amqp10("/queues/"),
}

signal.signal(signal.SIGTERM, lambda *_: os._exit(0))

outcomes = {}
for name, scenario in SCENARIOS.items():
    put(f"users/{name}", {"password": "secret", "tags": ""})
    put(f"permissions/%2F/{name}", {"configure": ".*", "write": ".*", "read": ".*"})
    try:
        outcomes[name] = scenario(name) or "works"
    except Exception as error:  # Each library has its own exceptions.
        print(name, repr(error)[:200], file=sys.stderr)
        outcomes[name] = "refused"
print("outcomes", json.dumps(outcomes))

# Only AMQP 1.0 needs heartbeats here.
while True:
    time.sleep(1)
    for connection in amqp10_connections:
        try:
            connection.wait(lambda: False, timeout=0.1)
        except proton.ProtonException:
            pass
