#!/bin/sh
# Usage: await-dns.sh NAME ADDRESS
# Waits up to a minute for the broker's hostname to resolve to its pod's address.
# The operator's hostnames aren't in /etc/hosts, and a broker won't boot if it can't resolve its own name.
set -u
trap 'exit 143' TERM INT

tries=0
until getent ahosts "$1" | cut -d ' ' -f 1 | grep -qxF -- "$2" || [ "$tries" -ge 60 ]; do
  tries=$((tries + 1))
  sleep 1
done
