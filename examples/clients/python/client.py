"""Publishes one message and receives it.

pip install -r requirements.txt
mqctl connect prodmq -- python3 client.py
"""

import os

import pika

with pika.BlockingConnection(pika.URLParameters(os.environ["AMQP_URL"])) as connection:
    channel = connection.channel()
    # The broker names this queue, and deletes it when the client disconnects.
    queue = channel.queue_declare("", exclusive=True).method.queue
    channel.basic_publish("", queue, b"hello from python")
    _, _, body = next(channel.consume(queue, auto_ack=True))
    print("received:", body.decode())
