"""Applications that are good or bad at reconnecting. The argument names a function, and the queue that it uses."""

import os
import signal
import sys
import time

import pika
from pika.exceptions import AMQPError

NAME = sys.argv[1]
PERSISTENT = pika.BasicProperties(delivery_mode=2)


def connect():
    """Waits until a broker accepts the connection and the queue."""
    url = os.environ.get("URL") or open("/secret/uri").read()
    while True:
        try:
            channel = pika.BlockingConnection(pika.URLParameters(url)).channel()
            channel.queue_declare(NAME, durable=True, arguments={"x-queue-type": "quorum"})
            return channel
        except (AMQPError, OSError):
            time.sleep(1)


def consume(channel, queue=NAME):
    """Returns when the connection is lost."""
    try:
        channel.basic_consume(queue, lambda *_: None, auto_ack=True)
        channel.start_consuming()
    except AMQPError:
        pass


def publish(channel):
    """Returns when the connection is lost."""
    try:
        while True:
            channel.basic_publish("", NAME, b"x", PERSISTENT)
            channel.connection.sleep(1)
    except AMQPError:
        pass


def subscribe(channel):
    consume(channel, channel.queue_declare("", exclusive=True).method.queue)


def hang():
    time.sleep(3600)


def stay_connected():
    while True:
        try:
            connect().connection.sleep(3600)
        except AMQPError:
            pass


def good_consumer():
    while True:
        consume(connect())


def good_publisher():
    while True:
        publish(connect())


def good_subscriber():
    while True:
        subscribe(connect())


def good_crasher():
    """Leaves it to Kubernetes to start it again. As a Job, it has finished."""
    consume(connect())


def good_idler():
    """Would reconnect for its next message, which isn't due yet."""
    channel = connect()
    channel.basic_publish("", NAME, b"x", PERSISTENT)
    try:
        channel.connection.sleep(3600)
    finally:
        hang()


def bad_consumer():
    consume(connect())
    hang()


def bad_publisher():
    publish(connect())
    hang()


def bad_subscriber():
    subscribe(connect())
    hang()


def bad_resubscriber():
    """Gets its connection back, but forgets its consumer."""
    consume(connect())
    stay_connected()


def bad_redeclarer():
    """Gets its connection back, but not the non-durable queue that the restart removed."""
    channel = connect()
    channel.queue_declare("non-durable")
    consume(channel, "non-durable")
    stay_connected()


# Process 1 of a container would ignore this signal, and outlive its pod by seconds.
signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
globals()[NAME]()
