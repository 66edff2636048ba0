"""Logs in with the chart's Secret, keeps sending itself messages, and prints the seconds between them."""

import os
import pathlib
import ssl
import time

import pika

password = pathlib.Path("/secret/rabbitmq-password").read_text()
parameters = pika.ConnectionParameters("mq", credentials=pika.PlainCredentials("user", password), socket_timeout=1)
if "AUTHORITY" in os.environ:
    parameters.port = 5671
    parameters.ssl_options = pika.SSLOptions(ssl.create_default_context(cadata=os.environ["AUTHORITY"]), "mq")

last = time.monotonic()
while True:
    try:
        with pika.BlockingConnection(parameters) as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            channel.queue_declare("shop", durable=True)
            deliveries = channel.consume("shop", auto_ack=True)

            while True:
                channel.basic_publish("", "shop", "order", pika.BasicProperties(delivery_mode=2))
                next(deliveries)
                print(f"served after {time.monotonic() - last:.1f}", flush=True)
                last = time.monotonic()
                connection.sleep(0.5)
    except Exception as error:  # pika's errors have no common base class
        print(repr(error), flush=True)
        time.sleep(0.5)
