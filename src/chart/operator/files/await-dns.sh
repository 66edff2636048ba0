#!/bin/sh
# await-dns.sh NAME ADDRESS: waits for at most a minute until the broker's name resolves to the address of its pod.
# The operator's names of brokers are not in /etc/hosts, and a broker that cannot resolve its own name does not boot.
set -u
trap 'exit 143' TERM INT

tries=0
until getent ahosts "$1" | cut -d ' ' -f 1 | grep -qxF -- "$2" || [ "$tries" -ge 60 ]; do
  tries=$((tries + 1))
  sleep 1
done
