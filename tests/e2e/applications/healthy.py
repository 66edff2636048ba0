"""Healthy applications with awkward habits. The argument names a function."""

import os
import signal
import sys
import time
import uuid
from urllib.parse import urlparse

import pika
from pika.exceptions import AMQPError

URL = os.environ["URL"]


def connect(*queues):
    # A worker in a long job sends no heartbeats.
    channel = pika.BlockingConnection(pika.URLParameters(URL + "?heartbeat=600")).channel()
    channel.confirm_delivery()
    channel.basic_qos(prefetch_count=1)
    for queue in queues:
        channel.queue_declare(queue, durable=True)
    return channel


def publish(channel, queue, count=1, **properties):
    for _ in range(count):
        channel.basic_publish("", queue, b"x", pika.BasicProperties(delivery_mode=2, **properties))


def length(channel, queue):
    return channel.queue_declare(queue, durable=True).method.message_count


def work(queue, seconds, backlog=0):
    # The test declares `orders` itself.
    channel = connect() if queue == "orders" else connect(queue)
    if backlog:
        publish(channel, queue, backlog - length(channel, queue))

    for delivery, _, _ in channel.consume(queue):
        time.sleep(seconds)
        channel.basic_ack(delivery.delivery_tag)


def orders():
    work("orders", 5)


def fast_worker():
    work("fast", 0.1)


def long_job():
    work("videos", 180, backlog=50)


def crasher():
    """Leaves reconnecting to Kubernetes, whose back-off grows with every change."""
    try:
        work("crasher", 0)
    finally:
        os._exit(1)


def feeder():
    queues = ["fast", "batch", "crasher", "shoveled"]
    channel = connect("quotes", *queues)
    channel.queue_declare("recent", durable=True, arguments={"x-message-ttl": 45000, "x-max-length": 40})
    while True:
        for queue in [*queues, "recent"]:
            publish(channel, queue)
        publish(channel, "quotes", expiration="30000")
        is_time_for_burst = int(time.time()) % 20 == 0
        if is_time_for_burst:
            publish(channel, "crasher", 300)
        channel.connection.sleep(1)


def per_job():
    """Collects ten results in a new durable queue, reads them, and deletes the queue."""
    channel = connect()
    while True:
        queue = f"job.{uuid.uuid4().hex[:6]}"
        while length(channel, queue) < 10:
            publish(channel, queue)
            channel.connection.sleep(1)

        for _, (delivery, _, _) in zip(range(10), channel.consume(queue)):
            channel.basic_ack(delivery.delivery_tag)
        channel.cancel()
        channel.queue_delete(queue, if_empty=True)


def batch():
    channel = connect("batch")
    while delivery := channel.basic_get("batch")[0]:
        channel.basic_ack(delivery.delivery_tag)
    channel.connection.close()
    time.sleep(30)


def web():
    """Only notices a lost connection at its next burst."""
    channel = connect("fast")
    while True:
        publish(channel, "fast", 20)
        time.sleep(120)


def rpc_server():
    channel = connect("rpc")
    for delivery, properties, _ in channel.consume("rpc"):
        publish(channel, properties.reply_to)
        channel.basic_ack(delivery.delivery_tag)


def rpc_client():
    channel = connect("rpc")
    queues = [channel.queue_declare("", exclusive=True).method.queue, "amq.rabbitmq.reply-to"]
    for queue in queues:
        channel.basic_consume(queue, lambda *_: None, auto_ack=True)

    while True:
        for queue in queues:
            publish(channel, "rpc", reply_to=queue)
            channel.connection.sleep(1)


def mqtt():
    """One session survives a reconnection, and the other doesn't."""
    from paho.mqtt.client import Client

    address = urlparse(URL)
    for name, qos in [("persistent", 1), ("clean", 0)]:
        client = Client(client_id=name, clean_session=name == "clean", userdata=qos)
        client.username_pw_set(address.username, address.password)
        client.on_connect = lambda client, qos, *_: client.subscribe("sensors/#", qos)
        client.connect_async(address.hostname)
        client.loop_start()

    while True:
        client.publish("sensors/door", "open", 1)
        time.sleep(2)


def celery_task():
    from celery import Celery

    application = Celery("shop", broker=URL, backend="rpc://")

    @application.task(name="double")
    def double(number):
        return 2 * number

    return double


def celery_worker():
    celery_task().app.worker_main(["worker", "--pool", "solo"])


def celery_client():
    task = celery_task()
    while True:
        try:
            task.apply_async([1], countdown=20, ignore_result=True)
            task.delay(1).get(timeout=20)
        except Exception as error:  # Celery's libraries share no base class
            print(repr(error), flush=True)
        time.sleep(3)


def click_publisher():
    """Uses pika's default, so the messages are transient."""
    channel = connect("clicks")
    while True:
        channel.basic_publish("", "clicks", b"x")
        channel.connection.sleep(0.05)


def click_worker():
    work("clicks", 0.01)


def repeat(application):
    while True:
        try:
            application()
        except (AMQPError, OSError) as error:
            print(repr(error), flush=True)
        time.sleep(3)


# Process 1 of a container would ignore this signal, and outlive its pod by seconds.
signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
repeat(globals()[sys.argv[1].replace("-", "_")])
