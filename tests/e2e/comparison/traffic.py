"""Ordinary applications that make messages and queues disappear, each in its own way.

They reconnect when their broker stops, and end after twenty minutes. URL is the address of the test's own broker.
"""

import os
import threading
import time
import uuid

import pika

END = time.monotonic() + 1200


def declare(channel, queue, arguments=None, **options):
    arguments = {"x-queue-type": "classic", **(arguments or {})}
    channel.queue_declare(queue, durable=True, arguments=arguments, **options)


def publish(channel, queue, count=1, delivery_mode=2, expiration=None):
    properties = pika.BasicProperties(delivery_mode=delivery_mode, expiration=expiration)
    for _ in range(count):
        channel.basic_publish("", queue, b"x", properties)


def connect():
    channel = pika.BlockingConnection(pika.URLParameters(os.environ["URL"])).channel()
    channel.confirm_delivery()
    return channel


def prepare(channel):
    declare(channel, "work", {"x-queue-type": "quorum", "x-delivery-limit": 1})
    declare(channel, "polled")
    declare(channel, "transient")
    declare(channel, "ttl", {"x-message-ttl": 20000})
    declare(channel, "capped", {"x-max-length-bytes": 20})
    declare(channel, "expiring", {"x-expires": 25000})
    declare(channel, "delayed", {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "work"})

    for queue in ["work", "polled"]:
        publish(channel, queue, 500)
    for queue in ["ttl", "capped", "expiring"]:
        publish(channel, queue, 20)
    publish(channel, "transient", 20, delivery_mode=1)
    for second in range(1, 300):
        publish(channel, "delayed", expiration=str(1000 * second))


def worker(channel):
    channel.basic_qos(prefetch_count=5)
    for delivery, _, _ in channel.consume("work"):
        if delivery.delivery_tag % 3:
            channel.basic_ack(delivery.delivery_tag)
        else:
            channel.basic_nack(delivery.delivery_tag)
        time.sleep(0.3)


def poller(channel):
    channel.basic_get("polled", auto_ack=True)


def subscriber(channel):
    for options in [{"auto_delete": True}, {"exclusive": True}]:
        queue = f"subscription-{uuid.uuid4()}"
        declare(channel, queue, **options)
        publish(channel, queue, 3)
        channel.basic_consume(queue, lambda *_: None)
    channel.connection.sleep(5)


def job(channel):
    queue = f"job-{uuid.uuid4()}"
    declare(channel, queue)
    channel.basic_consume(queue, lambda *_: None)
    publish(channel, queue, 3)
    channel.connection.sleep(2)
    channel.queue_delete(queue)


def repeat(application):
    while time.monotonic() < END:
        try:
            channel = connect()
            application(channel)
            channel.connection.close()
        except (pika.exceptions.AMQPError, OSError):
            pass
        time.sleep(1)


prepare(connect())
for each in [worker, poller, subscriber, job]:
    threading.Thread(target=repeat, args=[each], daemon=True).start()
time.sleep(5)
print("running", flush=True)
time.sleep(END - time.monotonic())
