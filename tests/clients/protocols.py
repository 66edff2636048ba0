"""protocols.py CA_FILE SERVICE BROKER...: sends and receives with MQTT and streams, as `user` with $PASSWORD."""

import asyncio
import os
import queue
import ssl
import sys

import paho.mqtt.client as mqtt
import rstream
from rstream.client import Client

ca_file, service, *brokers = sys.argv[1:]
login = {"username": "user", "password": os.environ["PASSWORD"]}
verified = ssl.create_default_context(cafile=ca_file)


def use_mqtt(port, transport, tls):
    received = queue.Queue()
    client = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2, transport=transport)
    client.username_pw_set(**login)
    client.ws_set_options(path="/ws")
    if tls:
        client.tls_set_context(tls)
    client.on_log = lambda _client, _data, _level, text: print(port, text, file=sys.stderr)
    client.on_connect = lambda *_: client.subscribe(f"test/{port}", qos=1)
    client.on_subscribe = lambda *_: client.publish(f"test/{port}", b"hello", qos=1)
    client.on_message = lambda _client, _data, message: received.put(message.payload)
    client.connect(service, port)
    client.loop_start()
    assert received.get(timeout=30) == b"hello"
    client.disconnect()
    print(port)


async def use_stream(port, tls):
    name, received = f"stream-{port}", asyncio.Queue()
    async with rstream.Producer(service, port, ssl_context=tls, **login) as producer:
        await producer.create_stream(name)
        await await_advertised(name, port, tls)
        await producer.send_wait(name, b"hello")
    async with rstream.Consumer(service, port, ssl_context=tls, **login) as consumer:
        await consumer.subscribe(name, lambda message, _: received.put_nowait(message))
        assert await received.get() == b"hello"
    print(port)


async def await_advertised(name, port, tls):
    client = Client(service, port, ssl_context=tls, frame_max=1 << 20, heartbeat=60)
    await client.start()
    await client.authenticate(vhost="/", **login)
    members = []
    while len(members) < len(brokers):
        await asyncio.sleep(0.2)
        leader, replicas = await client.query_leader_and_replicas(name)
        members = [leader, *replicas]
    assert {(member.host, member.port) for member in members} == {(host, port) for host in brokers}, members
    await client.close()


use_mqtt(1883, "tcp", None)
use_mqtt(8883, "tcp", verified)
use_mqtt(15675, "websockets", None)
use_mqtt(15676, "websockets", verified)
asyncio.run(asyncio.wait_for(use_stream(5552, None), 60))
asyncio.run(asyncio.wait_for(use_stream(5551, verified), 60))
