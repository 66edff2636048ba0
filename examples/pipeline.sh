#!/bin/sh
# For any other CI system, or a cron job. Applies the profile if anything changed, then verifies the result.
# Requires mqctl, helm and kubectl on PATH, a kubeconfig, and any sources listed under `credentials` in the profile.
set -eu

mqctl check --offline prodmq

difference=0
mqctl plan prodmq --detailed-exitcode || difference=$?
case $difference in
  0) echo "prodmq already matches the profile" ;;
  2) mqctl install prodmq --yes --timeout 15m ;;
  *) exit "$difference" ;;
esac

mqctl status prodmq
mqctl credentials show prodmq
