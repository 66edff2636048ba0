"""Sends and receives a message over TLS with each protocol in the arguments. Every client trusts only ./root.crt.

mqctl connect NAME -- python3 clients.py amqp mqtt ...
"""

import asyncio
import base64
import http.client
import os
import socket
import ssl
import sys
from urllib.parse import urlparse

import paho.mqtt.client
import pika
import rstream
import websocket

USER, PASSWORD = os.environ["RABBITMQ_USERNAME"], os.environ["RABBITMQ_PASSWORD"]
TLS = ssl.create_default_context(cafile="root.crt")
TLS.verify_flags |= ssl.VERIFY_X509_STRICT


def port(name):
    return urlparse(os.environ[f"{name}_URL"]).port


def amqp():
    """Uses a stream, because brokers replicate streams over connections of their own."""
    parameters = pika.URLParameters(os.environ["AMQPS_URL"])
    parameters.ssl_options = pika.SSLOptions(TLS, "localhost")
    with pika.BlockingConnection(parameters) as connection:
        channel = connection.channel()
        channel.queue_declare("tls", durable=True, arguments={"x-queue-type": "stream"})
        channel.confirm_delivery()
        channel.basic_publish("", "tls", b"hello")
        channel.basic_qos(prefetch_count=1)
        assert next(channel.consume("tls", arguments={"x-stream-offset": "first"}))[2] == b"hello"


def management():
    connection = http.client.HTTPSConnection("localhost", port("MANAGEMENT_TLS"), context=TLS)
    login = base64.b64encode(f"{USER}:{PASSWORD}".encode()).decode()
    connection.request("GET", "/api/whoami", headers={"Authorization": f"Basic {login}"})
    assert b"administrator" in connection.getresponse().read()


def mqtt(name="MQTTS", transport="tcp"):
    client = paho.mqtt.client.Client(paho.mqtt.client.CallbackAPIVersion.VERSION2, name, transport=transport)
    client.tls_set_context(TLS)
    client.ws_set_options("/ws")
    client.username_pw_set(USER, PASSWORD)
    received = []
    client.on_connect = lambda *_: client.subscribe(name, qos=1)
    client.on_subscribe = lambda *_: client.publish(name, b"hello")
    client.on_message = lambda _client, _data, message: received.append(message.payload)
    client.connect("localhost", port(name))
    while not received:
        result = client.loop()
        assert result == 0, paho.mqtt.client.error_string(result)
    assert received == [b"hello"]


def web_mqtt():
    mqtt("WEB_MQTT_TLS", "websockets")


def exchange_stomp_frames(queue, send, receive):
    send(f"CONNECT\nlogin:{USER}\npasscode:{PASSWORD}\n\n\0")
    assert receive().startswith("CONNECTED")
    send(f"SUBSCRIBE\ndestination:/queue/{queue}\n\n\0")
    send(f"SEND\ndestination:/queue/{queue}\n\nhello\0")
    assert "\n\nhello" in receive()


def connect(name):
    return TLS.wrap_socket(socket.create_connection(("localhost", port(name))), server_hostname="localhost")


def stomp():
    with connect("STOMPS") as connection:
        exchange_stomp_frames("stomp", lambda text: connection.send(text.encode()), lambda: connection.recv().decode())


def web_stomp():
    connection = websocket.create_connection("wss://localhost/ws", socket=connect("WEB_STOMP_TLS"))
    exchange_stomp_frames("web-stomp", connection.send, connection.recv)


def stream():
    async def publish():
        options = {"username": USER, "password": PASSWORD, "ssl_context": TLS, "load_balancer_mode": True}
        async with rstream.Producer("localhost", port("STREAMS"), **options) as producer:
            await producer.create_stream("native", exists_ok=True)
            await producer.send_wait("native", b"hello", timeout=60)

    asyncio.run(publish())


for protocol in sys.argv[1:]:
    globals()[protocol]()
    print(protocol, flush=True)
