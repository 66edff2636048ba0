"""Publishes 1 GB of persistent messages to a classic queue."""

import os
import pathlib

import pika

credentials = pika.PlainCredentials("user", pathlib.Path("/secret/rabbitmq-password").read_text())
body = os.urandom(100_000)

with pika.BlockingConnection(pika.ConnectionParameters("mq", credentials=credentials)) as connection:
    channel = connection.channel()
    channel.confirm_delivery()
    channel.queue_declare("backlog", durable=True)
    for _ in range(10_000):
        channel.basic_publish("", "backlog", body, pika.BasicProperties(delivery_mode=2))
