"""connections.py COUNT PROGRAM [ARGUMENT...]

Keeps COUNT connections to AMQP_URL open while the program runs. Each has a channel, and consumes from `queue-N`.
"""

import os
import resource
import subprocess
import sys

import pika

_, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))

parameters = pika.URLParameters(os.environ["AMQP_URL"])
parameters.heartbeat = 0
channels = [pika.BlockingConnection(parameters).channel() for _ in range(int(sys.argv[1]))]
for number, channel in enumerate(channels):
    channel.basic_consume(f"queue-{number}", print, auto_ack=True)
    channel.basic_publish("", f"queue-{number}", b"in use")

sys.exit(subprocess.run(sys.argv[2:], check=False).returncode)
