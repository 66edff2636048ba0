"""deprecated.py ADDRESS PORT: uses each deprecated feature as `user` with $PASSWORD, and prints the clients that fail."""

import os
import sys

import pika
import proton
from proton.reactor import Filter
from proton.utils import BlockingConnection

address, port = sys.argv[1:]
url = f"amqp://user:{os.environ['PASSWORD']}@{address}:{port}"


def channel():
    return pika.BlockingConnection(pika.URLParameters(url)).channel()


def transient_nonexcl_queues():
    channel().queue_declare("transient", auto_delete=True)


def queue_master_locator():
    channel().queue_declare("located", durable=True, arguments={"x-queue-master-locator": "client-local"})


def global_qos():
    consumer = channel()
    consumer.queue_declare("tasks", durable=True, arguments={"x-queue-type": "quorum"})
    consumer.basic_qos(prefetch_count=4, global_qos=True)
    consumer.basic_consume("tasks", lambda *_: None)


def amqp_address_v1():
    channel().queue_declare("addressed", durable=True)
    BlockingConnection(url, timeout=20).create_sender("/amq/queue/addressed").send(proton.Message(body="hello"))


def amqp_filter_set_bug():
    publisher = channel()
    publisher.confirm_delivery()
    publisher.queue_declare("events", durable=True, arguments={"x-queue-type": "stream"})
    publisher.basic_publish("", "events", b"earlier")

    # The standard requires a described value. Without the offset, the receiver gets only later messages.
    offset = Filter({proton.symbol("rabbitmq:stream-offset-spec"): "first"})
    BlockingConnection(url, timeout=20).create_receiver("/queues/events", credit=1, options=offset).receive(timeout=5)


def redelivery():
    consumer = channel()
    consumer.confirm_delivery()
    consumer.queue_declare("retry", durable=True)
    consumer.basic_publish("", "retry", b"again")
    for _ in range(40):
        delivery, _, _ = consumer.basic_get("retry")
        consumer.basic_reject(delivery.delivery_tag)


for client in [amqp_address_v1, amqp_filter_set_bug, global_qos, queue_master_locator, redelivery, transient_nonexcl_queues]:
    try:
        client()
    except Exception as error:  # Each library has its own exceptions.
        print(client.__name__)
        print(client.__name__, repr(error), file=sys.stderr)
