#!/bin/bash
# The image's default command. A chart may call it without the entry point, which does all the work.
exec /opt/bitnami/scripts/rabbitmq/entrypoint.sh
