"""Logs in with the chart's Secret, and sends itself a message."""

import pathlib
import time

import pika

password = pathlib.Path("/secret/rabbitmq-password").read_text()
parameters = pika.ConnectionParameters("mq", credentials=pika.PlainCredentials("user", password))

while True:
    try:
        with pika.BlockingConnection(parameters) as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            channel.queue_declare("shop", durable=True)
            channel.basic_publish("", "shop", "served")
            _, _, body = channel.basic_get("shop", auto_ack=True)
        break
    except (pika.exceptions.AMQPError, OSError) as error:
        print(repr(error), flush=True)
        time.sleep(1)

print(body.decode(), flush=True)
time.sleep(3600)
