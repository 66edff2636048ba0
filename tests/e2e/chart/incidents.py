"""incidents.py HOST: causes the incidents that the alert rules cover, beside a sound queue and a stream at rest."""

import contextlib
import os
import sys

import pika


def connect(password=os.environ["PASSWORD"]):
    login = pika.PlainCredentials("user", password)
    return pika.BlockingConnection(pika.ConnectionParameters(sys.argv[1], credentials=login, heartbeat=0))


def declare(queue, kind, messages=0, arguments=()):
    channel.queue_declare(queue, durable=True, arguments={"x-queue-type": kind, **dict(arguments)})
    for _ in range(messages):
        channel.basic_publish("", queue, b"")


def acknowledge(channel, delivery, *_):
    channel.basic_ack(delivery.delivery_tag)


connection = connect()
channel = connection.channel()
channel.basic_qos(prefetch_count=5)

declare("stream", "stream", 1500)
declare("forgotten", "quorum", 10)
declare("stuck", "classic", 1500)
declare("sound", "quorum")
declare("loop", "classic", 1)
declare("full", "classic", arguments={"x-max-length": 0})
declare("rejecting", "classic", arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "forgotten"})

channel.basic_consume("stuck", lambda *_: None)
channel.basic_consume("sound", acknowledge)
channel.basic_consume("rejecting", lambda _, delivery, *__: channel.basic_reject(delivery.delivery_tag, requeue=False))

leaked = []
for _ in range(600):
    for queue in ["stuck", "sound", "full", "rejecting", "unbound"]:
        channel.basic_publish("", queue, b"")

    for _ in range(3):
        delivery, _, _ = channel.basic_get("loop")
        if delivery:
            channel.basic_reject(delivery.delivery_tag)

    leaked.append(connect())
    for _ in range(5):
        leaked[-1].channel()

    connect().close()
    with contextlib.suppress(pika.exceptions.AMQPConnectionError):
        connect("wrong")
    connection.sleep(0.2)
